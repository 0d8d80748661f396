"""The native protocol, which `gyre bench` uses through the Swift client."""

from ..actions import Step, bench, gyre, redis
from ..row import CONSTANT, LINEAR, Growth, Row
from ..session import Session
from ..sizes import KEYS, KILOBYTES, Sizes


def loader(options: str) -> Step:
    """Writes the keys of a benchmark before its first repetition."""

    def load(session: Session) -> None:
        if session.number == 0:
            gyre(f"bench {options} --load --ops=1 --overwrite")(session)

    return load


def row(options: str, sizes: Sizes, growth: Growth, like: str, operations: int = 200) -> Row:
    return Row(bench(f"{options} --no-load", operations), sizes, growth, loader(options), like=redis(like))


LONG_VALUES = "--bucket=long --keys=5 --value-size=${kilobytes}000"

ROWS = [
    row("--workload=get --keys=$key_count", KEYS, CONSTANT, like="GET $key"),
    row("--workload=put --keys=$key_count", KEYS, CONSTANT, like="SET $key $value"),
    row("--workload=range --keys=$key_count", KEYS, CONSTANT, like="ZRANGE $zset 0 59"),
    row(f"--workload=get {LONG_VALUES}", KILOBYTES, LINEAR, like="GET $string", operations=10),
    row(f"--workload=put {LONG_VALUES}", KILOBYTES, LINEAR, like="SET $scratch $long_value", operations=10),
]
