"""An application that appends numbered records to a file, and reports each to the host once it is synced."""

import os
import socket
import sys
import time

RECORD_BYTES = 512
INTERVAL_S = 0.05


def record(run, number):
    return f"{run} {number} ".encode().ljust(RECORD_BYTES - 1, b"x") + b"\n"


def count_intact(path):
    """Return how many records at the start of a file are complete and correct."""
    with open(path, "rb") as file:
        number = 0
        while file.read(RECORD_BYTES) == record(os.path.basename(path), number):
            number += 1
        return number


def write(directory, host, port):
    run = f"{socket.gethostname()}-{os.urandom(4).hex()}"
    file = os.open(f"{directory}/{run}", os.O_WRONLY | os.O_CREAT | os.O_EXCL)
    os.fsync(os.open(directory, os.O_RDONLY))
    with socket.socket(type=socket.SOCK_DGRAM) as reports:
        for number in range(sys.maxsize):
            assert os.write(file, record(run, number)) == RECORD_BYTES
            os.fsync(file)
            reports.sendto(f"{run} {number + 1}".encode(), (host, int(port)))
            time.sleep(INTERVAL_S)


if __name__ == "__main__":
    action, directory, *destination = sys.argv[1:]
    if action == "write":
        write(directory, *destination)
    else:
        for name in os.listdir(directory):
            if name.startswith("NODE"):
                print(name, count_intact(f"{directory}/{name}"))
