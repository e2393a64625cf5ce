"""Machines whose power can be cut: each is a file system in an image file, and at most one process."""

import contextlib
import fcntl
import os
import random
import signal
import struct
import time
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

from testkit.checks import Pending, Problem, wait_until
from testkit.process import Daemon, compile_library, run

# From linux/fs.h: the file system stops at once, and writes neither data nor its journal any more.
FS_IOC_SHUTDOWN = 0x8004587D
NO_LOG_FLUSH = struct.pack("I", 2)
IMAGE_BYTES = 1 << 30
# For disks.c.
ALL_SYNCS, NO_SYNCS = 0, -1
# The command that makes each kind of file system, and its mount options.
KINDS = {
    "ext4": (["mkfs.ext4", "-q"], "loop,noinit_itable"),
    "ext4-writeback": (["mkfs.ext4", "-q"], "loop,noinit_itable,data=writeback"),
    "xfs": (["mkfs.xfs", "-q"], "loop"),
}


class Disk:
    """A new file system, mounted at `path` until it is closed."""

    def __init__(self, path: Path, kind: str) -> None:
        self.path, self.image = path, path.with_name(f"{path.name}.img")
        mkfs, self.options = KINDS[kind]
        path.mkdir(parents=True)
        with open(self.image, "xb") as image:
            image.truncate(IMAGE_BYTES)
        run(*mkfs, self.image)
        self.mount()

    def mount(self) -> None:
        run("mount", "-o", self.options, self.image, self.path)
        self.is_mounted = True

    def close(self) -> None:
        if self.is_mounted:
            run("umount", self.path)
            self.is_mounted = False

    @contextlib.contextmanager
    def opened(self) -> Iterator[int]:
        if not self.path.is_mount():
            # The ioctl would shut down whichever file system has the directory.
            raise Problem(f"{self.path} is not mounted")
        root = os.open(self.path, os.O_RDONLY)
        try:
            yield root
        finally:
            os.close(root)

    def commit_journal(self) -> None:
        """Writes names and sizes to disk without the files' content, as the kernel does every few seconds."""
        with self.opened() as root:
            os.utime(root)
            os.fsync(root)

    def write_some_back(self, rng: random.Random) -> None:
        """Lets the kernel write a random part of some files, as it may at any time."""
        # Unlike `rglob`, this tolerates a directory that the process removed just before it stopped.
        for path in (Path(folder, name) for folder, _, names in os.walk(self.path) for name in names):
            if path.is_file() and rng.random() < 0.5:
                with contextlib.suppress(FileNotFoundError), open(path, "rb") as file:
                    size = os.fstat(file.fileno()).st_size + 1
                    os.posix_fadvise(file.fileno(), rng.randrange(size), rng.randrange(size), os.POSIX_FADV_DONTNEED)
        time.sleep(0.02)

    def shut_down(self) -> None:
        with self.opened() as root:
            fcntl.ioctl(root, FS_IOC_SHUTDOWN, NO_LOG_FLUSH)


class Mains:
    """Starts processes under disks.c, and cuts their power."""

    def __init__(self, binary: Path, folder: Path, rng: random.Random) -> None:
        self.binary, self.shim, self.rng, self.cuts = binary, compile_library(Path(__file__).with_suffix(".c"), folder), rng, 0

    def start(self, arguments: Iterable[object], log: Path, stops_at: int = ALL_SYNCS) -> Daemon:
        number = log.with_suffix(".stops-at")
        number.write_text(f"{stops_at}\n", encoding="utf-8")
        return Daemon("env", f"LD_PRELOAD={self.shim}", f"FAULTS_SYNC_FILE={number}", self.binary, *arguments, log=log)

    def cut(self, daemons: Sequence[Daemon], disks: Sequence[Disk], at_random: bool = True) -> None:
        """Cuts the power of all these at once, and mounts the disks again. `at_random`, some unsynced data survives."""
        self.cuts += 1
        # Stopped first, so that no process sees its disk fail, and no file is flushed because it is closed.
        for daemon in daemons:
            daemon.process.send_signal(signal.SIGSTOP)
        for disk in disks:
            if at_random and self.rng.random() < 0.5:
                disk.write_some_back(self.rng)
            if at_random and self.rng.random() < 0.5:
                disk.commit_journal()
            disk.shut_down()
        for daemon in daemons:
            daemon.kill()
        for disk in disks:
            disk.close()
            disk.mount()


def reaches_its_sync(daemon: Daemon) -> bool:
    """Waits until a process stops before the chosen sync. False if it ends well before that."""

    def has_halted() -> bool | Pending:
        if daemon.process.poll() is not None:
            return True
        state = Path(f"/proc/{daemon.process.pid}/stat").read_text(encoding="utf-8").rpartition(")")[2].split()[0]
        return state == "T" or Pending(daemon.log_tail())

    wait_until("the process reaches its sync", has_halted)
    if daemon.process.returncode:
        raise Problem(f"the process ended with {daemon.process.returncode}:\n{daemon.log_tail()}")
    return daemon.process.returncode is None
