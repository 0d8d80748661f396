#include "COpenAPI.h"

#pragma clang diagnostic ignored "-Wc23-extensions"

// SwiftPM's embedInCode would turn the file into an array literal, which the Swift compiler is very slow to compile.
static const unsigned char description[] = {
#embed "openapi.json" suffix(, 0)
};

const char *gyre_openapi_description(void) { return (const char *)description; }
