#include <stdlib.h>

// Makes `swift test` run one test at a time. All tests share one thread for each core, so a test with sockets would otherwise wait for a
// thread while its timeouts expire. The trait `.serialized` is not enough, because it orders only the tests within one suite.
//
// Swift Testing reads the variable before any Swift code of the tests runs. `swift_tests` in Tests/lib.sh overrides it.
__attribute__((constructor)) static void run_tests_serially(void) {
    setenv("SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH", "1", 0);
}
