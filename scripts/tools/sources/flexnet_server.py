"""A simulated FlexNet server with one feature, and the shell scripts that talk to it.

It does not implement the vendor's protocol. A client sends `checkout USER HOST SEATS` and holds the seats until it
disconnects, or sends the option that `lmstat` was given and receives that tool's output.
"""

import socketserver
import threading
import time
from collections import Counter
from pathlib import Path

FEATURE = "simulator"
# The exit code of a job whose checkout was refused.
REFUSED = 9

LMUTIL = """#!/bin/bash
# lmutil lmstat OPTION -c PORT@HOST
if ! { exec 3<>"/dev/tcp/${4#*@}/${4%@*}"; } 2>/dev/null; then
  echo 'Error getting status: Cannot connect to license server system. (-15,570:111 "Connection refused")'
  exit 0
fi
echo "$2" >&3
exec cat <&3
"""
JOB = f"""#!/bin/bash
# job PORT HOST SEATS SECONDS_BEFORE_CHECKOUT SECONDS_OF_WORK
sleep "$4"
exec 3<>"/dev/tcp/127.0.0.1/$1" || exit 1
echo "checkout build $2 $3" >&3
read -r reply <&3
[ "$reply" = granted ] || exit {REFUSED}
exec sleep "$5"
"""
POLL = """#!/bin/bash
# poll PORT FREE_SEATS SECONDS PROGRAM ...: starts the program once lmstat shows enough free seats.
until "${0%/*}/lmutil" lmstat -a -c "$1@127.0.0.1" | awk -v need="$2" '/^Users of/ { free = $6 - $11 } END { exit free < need }'
do sleep "$3"; done
exec "${@:4}"
"""


def write_scripts(folder: Path) -> None:
    for name, text in (("lmutil", LMUTIL), ("job", JOB), ("poll", POLL)):
        (folder / name).write_text(text, encoding="utf-8")
        (folder / name).chmod(0o755)


def licenses(count: int) -> str:
    return f"{count} license{'' if count == 1 else 's'}"


class Server(socketserver.ThreadingTCPServer):
    """Listens on a free loopback port, and refuses any checkout beyond `issued`."""

    daemon_threads = True
    request_queue_size = 128

    def __init__(self, issued: int) -> None:
        super().__init__(("127.0.0.1", 0), Connection)
        self.port, self.issued = self.server_address[1], issued
        self.lock = threading.Lock()
        self.holders: dict[object, tuple[str, str, int]] = {}
        # Checkouts by user and by whether they were granted.
        self.checkouts: Counter[tuple[str, bool]] = Counter()
        self.seat_seconds, self.changed = 0.0, time.monotonic()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def used(self) -> int:
        return sum(seats for _, _, seats in self.holders.values())

    def measure(self) -> None:
        """Adds the time since the last change to `seat_seconds`. The caller holds the lock."""
        now = time.monotonic()
        self.seat_seconds += self.used() * (now - self.changed)
        self.changed = now

    def busy_seconds(self) -> float:
        """Returns the time for which the average seat has been in use."""
        with self.lock:
            self.measure()
            return self.seat_seconds / self.issued

    def check_out(self, key: object, user: str, host: str, seats: int) -> bool:
        with self.lock:
            self.measure()
            is_granted = self.used() + seats <= self.issued
            self.checkouts[user, is_granted] += 1
            if is_granted:
                self.holders[key] = (user, host, seats)
            return is_granted

    def check_in(self, key: object) -> None:
        with self.lock:
            self.measure()
            del self.holders[key]

    def lmstat(self, option: str) -> str:
        if option == "-i":
            return f"Feature  Version  #licenses  Vendor  Expires\n{FEATURE}  1.0  {self.issued}  acme  31-dec-2099\n"
        with self.lock:
            used, holders = self.used(), list(self.holders.values())
        lines = [
            f"License server status: {self.port}@localhost",
            "localhost: license server UP (MASTER) v11.19.6",
            f"Users of {FEATURE}:  (Total of {licenses(self.issued)} issued;  Total of {licenses(used)} in use)",
        ]
        for handle, (user, host, seats) in enumerate(holders, 101):
            count = f", {licenses(seats)}" if seats > 1 else ""
            lines.append(f"    {user} {host} /dev/tty (v1.0) (localhost/{self.port} {handle}), start Mon 3/1 9:00{count}")
        return "\n".join(lines) + "\n"


class Connection(socketserver.StreamRequestHandler):
    server: Server

    def handle(self) -> None:
        match self.rfile.readline().decode().split():
            case ["checkout", user, host, seats]:
                if not self.server.check_out(self, user, host, int(seats)):
                    self.wfile.write(b"refused\n")
                    return
                try:
                    self.wfile.write(b"granted\n")
                    self.rfile.read()
                finally:
                    self.server.check_in(self)
            case [option]:
                self.wfile.write(self.server.lmstat(option).encode())
