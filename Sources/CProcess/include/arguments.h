#ifndef CARGUMENTS_H
#define CARGUMENTS_H

/// How many words the process was started with, its own name included; 0 when the C library did not say.
int gyre_argument_count(void);

/// The words as they came from the system, in bytes, and then NULL. They stay where they are until the process ends.
char **gyre_arguments(void);

#endif
