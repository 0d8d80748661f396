"""The values that Tests/upgrade/backup4.tar.xz and backup6.tar.xz have in addition to those of `fill_sample`."""

LONG_LIST = [f"{number:09}".ljust(4_000, ".") for number in range(9_000)]
LARGE_STRING = "0123456789" * 20_000
