#include <time.h>

// POSIX's strptime. time.h declares it only with _XOPEN_SOURCE, so Swift's Glibc module lacks it.
char *strptime(const char *text, const char *format, struct tm *parts);
