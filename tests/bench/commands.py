"""Times gregor's commands for records beside kcat, on a node that it starts. Usage: commands.py GREGOR [ROWS]

ROWS is a regular expression for the names of the rows. Each cell has the median of three runs.
"""

import random
import re
import resource
import socket
import statistics
import string
import subprocess
import sys
import tempfile
import time
from pathlib import Path

ROUNDS = 3
RECORDS = {100: 1_000_000, 100_000: 2_000}  # by the bytes of a value


def write_lines(path: Path, size: int) -> None:
    """Writes keys and JSON values, of which one in 1,000 is paid."""
    draw = random.Random(1)
    text = " ".join("".join(draw.choices(string.ascii_lowercase, k=draw.randint(3, 9))) for _ in range(50_000))
    with path.open("w") as out:
        for i in range(RECORDS[size]):
            head = f'{{"id":{i},"state":"{"open" if i % 1000 else "paid"}","note":"'
            start = draw.randrange(len(text) - size)
            out.write(f'k{i}\t{head}{text[start : start + size - len(head) - 2]}"}}\n')


def run(line: str) -> tuple[float, float]:
    """Returns the CPU time of a whole pipeline, and its duration, in seconds."""
    before, began = resource.getrusage(resource.RUSAGE_CHILDREN), time.monotonic()
    subprocess.run(["/bin/bash", "-o", "pipefail", "-c", line], check=True, stdout=subprocess.DEVNULL)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime, time.monotonic() - began


def jobs(gregor: str, address: str, topic: str, lines: Path) -> dict[str, tuple[str, str]]:
    ours, theirs = f"{gregor} consume {topic} -b {address}", f"kcat -C -b {address} -t {topic} -e -q -X fetch.wait.max.ms=10"
    found = f" > {lines}.found"  # grep ends at its first match if it writes to /dev/null
    return {
        "print": (f"{ours} | cat", f"{theirs} | cat"),
        "JSON": (f"{ours} -o json | cat", f"{theirs} -J | cat"),
        "text": (f"{ours} --filter paid{found}", f"{theirs} | grep -i paid{found}"),
        "field": (f"{ours} --filter state==paid --filter-as json{found}", f"""{theirs} | grep '"state":"paid"'{found}"""),
        "key": (f"{ours} --key k77{found}", f"{theirs} -K: | grep ^k77:{found}"),
        "load": (load(gregor, address, topic, lines), f"kcat -P -b {address} -t {topic} -K $'\\t' -l {lines} -X enable.idempotence=true"),
    }


def load(gregor: str, address: str, topic: str, lines: Path) -> str:
    return f"{gregor} produce {topic} -k $'\\t' -f {lines} -b {address}"


def measure(gregor: str, address: str, folder: Path, wanted: str) -> None:
    sys.stdout.write("| job | CPU (s) | kcat's | time (s) | kcat's |\n|---|---:|---:|---:|---:|\n")
    for size in RECORDS:
        lines = folder / "lines"
        write_lines(lines, size)
        for partitions in (1, 1000):
            topic = f"t-{size}-{partitions}"
            run(f"{gregor} topic create {topic} --partitions {partitions} -b {address} && {load(gregor, address, topic, lines)}")
            for job, pair in jobs(gregor, address, topic, lines).items():
                name = f"{job}, {size:,} B, {partitions:,} partitions"
                if re.search(wanted, name):
                    rounds = [[run(line) for line in pair] for _ in range(ROUNDS)]
                    cells = [statistics.median(r[tool][figure] for r in rounds) for figure in (0, 1) for tool in (0, 1)]
                    sys.stdout.write(f"| {name} | {' | '.join(f'{cell:.2f}' for cell in cells)} |\n")
                    sys.stdout.flush()
            run(f"{gregor} topic delete {topic} --purge --execute -b {address}")


def main() -> None:
    gregor, wanted = [*sys.argv[1:], ""][:2]
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        address = f"127.0.0.1:{free.getsockname()[1]}"
    with tempfile.TemporaryDirectory() as folder:
        command = [gregor, "--data", f"{folder}/data", "--listen", address]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL) as node:
            try:
                run(f"for try in $(seq 50); do {gregor} topic list -b {address} 2> /dev/null && exit; sleep 0.2; done; exit 1")
                measure(gregor, address, Path(folder), wanted)
            finally:
                node.terminate()


if __name__ == "__main__":
    main()
