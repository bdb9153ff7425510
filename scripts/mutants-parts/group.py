"""What Linux says about a process and its descendants. A busy machine changes none of it."""

import os
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

# Fields of /proc/PID/stat, counted after the name.
STATE = 0
GROUP = 2
TIMES = slice(11, 15)


@dataclass
class Group:
    leader: int
    # The looks in a row at which no thread but the leader's own ran or waited for a core.
    looks_asleep: int = 0

    def look(self) -> float:
        """Returns the CPU time in seconds, with that of children that have ended."""
        members = {pid: fields for pid, fields in stats(Path("/proc")) if int(fields[GROUP]) == self.leader}
        threads = (thread for pid in members for thread in stats(Path(f"/proc/{pid}/task")))
        is_asleep = all(fields[STATE] == b"S" for thread, fields in threads if thread != self.leader)
        self.looks_asleep = self.looks_asleep + 1 if is_asleep else 0

        ticks = sum(int(time) for fields in members.values() for time in fields[TIMES])
        return ticks / os.sysconf("SC_CLK_TCK")


def stats(folder: Path) -> Iterator[tuple[int, list[bytes]]]:
    """The processes or threads in a folder, except those that end meanwhile."""
    with suppress(OSError):
        for name in filter(str.isdigit, os.listdir(folder)):
            with suppress(OSError):
                yield int(name), (folder / name / "stat").read_bytes().rpartition(b")")[2].split()
