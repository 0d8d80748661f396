"""Runs the Swift compiler's verifier on the given modules, to find values that the generated code never releases.

The compiler options are taken from the release build, which must be up to date.
"""

import argparse
import json
import re
import shlex
import subprocess
import sys
from pathlib import Path

# These options are removed, so that nothing is optimized and no file of the release build is overwritten.
REMOVED_FLAGS = {"-c", "-O", "-emit-dependencies", "-emit-module", "-emit-objc-header", "-parseable-output", "-serialize-diagnostics"}
REMOVED_OPTIONS = {"-emit-module-path", "-emit-objc-header-path", "-num-threads", "-output-file-map"}
VERIFY = ["-Onone", "-emit-sil", "-o", "/dev/null", "-Xfrontend", "-sil-verify-all"]
# Matches `a?.b = c`, `a[b]!.c += d` and `a? = b`, but not the declaration `var a: B? = c`.
OPTIONAL_ASSIGNMENT = re.compile(r"[\w\])][?!]\s*[.\[].*\s[-+*/%&|^]*=\s|(?:\b[a-z]\w*|[\])])[?!] [-+*/%&|^]*=\s")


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


def narrow_to_optional_assignments(command: list[str]) -> list[str]:
    """Returns a frontend command that reads the whole module, but generates code only for the files that assign through an optional."""
    (job,) = subprocess.check_output([*command, "-driver-print-jobs", "-driver-filelist-threshold=100000"], text=True).splitlines()
    narrowed = []
    words = iter(shlex.split(job))
    for word in words:
        if word == "-o":
            next(words)
        elif word.endswith(".swift") and OPTIONAL_ASSIGNMENT.search(Path(word).read_text()):
            narrowed += ["-primary-file", word, "-o", "/dev/null"]
        else:
            narrowed.append(word)
    count = narrowed.count("-primary-file")
    print(f"{count} files assign through an optional", flush=True)
    return narrowed if count else command


def main(modules: list[str], all_files: bool) -> None:
    manifest_path = Path(".build/release.yaml")
    if not manifest_path.exists():
        sys.exit("there is no release build; run `Tests/run release` first")
    manifest = manifest_path.read_text()
    failed = []
    for module in modules:
        print(f"verifying {module}", flush=True)
        command = verifier_command(module, manifest)
        if not all_files:
            command = narrow_to_optional_assignments(command)
        result = subprocess.run(command, capture_output=True, text=True, errors="replace", check=False)
        if result.returncode != 0:
            failed.append(module)
            # The first lines name the function. A listing of its code follows.
            summary = "".join(result.stderr.splitlines(keepends=True)[:6])
            subprocess.run(["swift", "demangle", "--simplified"], input=summary, text=True, check=True)
    if failed:
        sys.exit(f"verification failed for {', '.join(failed)}; see docs/internals/testing.md#memory-leaks")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--all-files", action="store_true", help="also verify the files that do not assign through an optional")
    parser.add_argument("modules", nargs="+", metavar="MODULE")
    arguments = parser.parse_args()
    main(arguments.modules, arguments.all_files)
