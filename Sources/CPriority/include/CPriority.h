#pragma once

// This module only replaces a function of the C library, and has nothing to declare.
