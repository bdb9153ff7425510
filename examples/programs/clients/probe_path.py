"""Measures the path to the node `there`, and fails unless that is within 10 % of a number: ms, percent or Mbit/s."""

import json
import re
import subprocess
import sys
from typing import Any


def iperf3(*options: str) -> Any:
    output = subprocess.check_output(["iperf3", "--client", "there", "--json", *options])
    return json.loads(output)["end"]


def delay() -> float:
    output = subprocess.check_output(["ping", "-c", "20", "-i", "0.2", "there"], text=True)
    return sorted(map(float, re.findall(r"time=([\d.]+)", output)))[10]


def loss() -> float:
    # iperf3 does not repeat the datagram with which it begins, so that may be among the lost ones.
    for _ in range(5):
        end = iperf3("--udp", "--length", "100", "--blockcount", "20000", "--bitrate", "2M")
        if "sum" in end:
            break
    return float(end["sum"]["lost_percent"])


def bandwidth() -> float:
    return float(iperf3("--time", "8")["sum_received"]["bits_per_second"]) / 1e6


what, stated = sys.argv[1], float(sys.argv[2])
measured = {"delay": delay, "loss": loss, "bandwidth": bandwidth}[what]()
print(f"{what}: {measured:.2f}, stated {stated}")
sys.exit(abs(measured - stated) > 0.1 * stated)
