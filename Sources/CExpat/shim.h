#if !__has_include(<expat.h>)
#error "expat.h is missing. Debian and Ubuntu: apt-get install libexpat1-dev"
#endif
#include <expat.h>
