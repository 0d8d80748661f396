"""Runs the Swift compiler's verifier on the given modules, to find values that the generated code never releases.

The compiler options are taken from the release build, which must be up to date.
"""

import json
import re
import subprocess
import sys
from pathlib import Path

# These options are removed, so that nothing is optimized and no file of the release build is overwritten.
REMOVED_FLAGS = {"-c", "-O", "-emit-dependencies", "-emit-module", "-emit-objc-header", "-parseable-output", "-serialize-diagnostics"}
REMOVED_OPTIONS = {"-emit-module-path", "-emit-objc-header-path", "-num-threads", "-output-file-map"}
VERIFY = ["-Onone", "-emit-sil", "-o", "/dev/null", "-Xfrontend", "-sil-verify-all"]


def verifier_command(module: str, manifest: str) -> list[str]:
    match = re.search(rf'args: (\["[^"]*swiftc","-module-name","{re.escape(module)}".*)', manifest)
    if not match:
        sys.exit(f"the release build has no Swift module named {module}")
    command = []
    words = iter(json.loads(match[1]))
    for word in words:
        if word in REMOVED_OPTIONS:
            next(words)
        elif word not in REMOVED_FLAGS:
            command.append(word)
    return command + VERIFY


def main(modules: list[str]) -> None:
    manifest_path = Path(".build/release.yaml")
    if not modules:
        sys.exit("usage: verify_lifetimes.py MODULE...")
    if not manifest_path.exists():
        sys.exit("there is no release build; run `Tests/run release` first")
    manifest = manifest_path.read_text()
    failed = []
    for module in modules:
        print(f"verifying {module}", flush=True)
        result = subprocess.run(verifier_command(module, manifest), capture_output=True, text=True, errors="replace", check=False)
        if result.returncode != 0:
            failed.append(module)
            # The first lines name the function. A listing of its code follows.
            summary = "".join(result.stderr.splitlines(keepends=True)[:6])
            subprocess.run(["swift", "demangle", "--simplified"], input=summary, text=True, check=True)
    if failed:
        sys.exit(f"verification failed for {', '.join(failed)}; see docs/internals/testing.md#memory-leaks")


if __name__ == "__main__":
    main(sys.argv[1:])
