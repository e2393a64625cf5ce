"""A proxy for peer ports on loopback. It delays, throttles and cuts the links between nodes, each direction by itself."""

import asyncio
import contextlib
import threading
import time
from collections import defaultdict
from collections.abc import Coroutine
from dataclasses import dataclass

PACKET_BYTES = 16 << 10
# The most packets under way in one direction of a connection.
WINDOW = 256
POLL_SECONDS = 0.02


def source_of(node: int) -> str:
    """The address that a node must connect from. Any other counts as node 0."""
    return f"127.0.1.{node}"


async def together(*jobs: Coroutine[None, None, None]) -> None:
    """Runs all to their end, or until one fails."""
    tasks = [asyncio.create_task(job) for job in jobs]
    try:
        await asyncio.gather(*tasks)
    finally:
        for task in tasks:
            task.cancel()


@dataclass
class Link:
    """One direction between two nodes."""

    delay: float = 0.0
    bits_per_second: int | None = None
    # As with TCP, lost packets arrive once the link works again, if the connection is still open.
    is_cut: bool = False
    carried_bytes: int = 0
    busy_until: float = 0.0

    async def wait_until_whole(self) -> None:
        while self.is_cut:
            await asyncio.sleep(POLL_SECONDS)

    async def carry(self, source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
        under_way: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue(WINDOW)

        async def send() -> None:
            with contextlib.suppress(OSError):
                while packet := await source.read(PACKET_BYTES):
                    if self.bits_per_second:
                        self.busy_until = max(self.busy_until, time.monotonic()) + 8 * len(packet) / self.bits_per_second
                        await asyncio.sleep(self.busy_until - time.monotonic())
                    await under_way.put((time.monotonic() + self.delay, packet))
            await under_way.put((time.monotonic() + self.delay, b""))

        sending = asyncio.create_task(send())
        try:
            while True:
                arrival, packet = await under_way.get()
                await asyncio.sleep(arrival - time.monotonic())
                await self.wait_until_whole()
                if not packet:
                    sink.write_eof()
                    return
                self.carried_bytes += len(packet)
                sink.write(packet)
                await sink.drain()
        finally:
            sending.cancel()


class Proxy:
    """Runs in a thread of its own until it is closed. `links` is by sender and receiver, and may be changed at any time."""

    def __init__(self) -> None:
        self.links: defaultdict[tuple[int, int], Link] = defaultdict(Link)
        self.servers: list[asyncio.Server] = []
        # The loop holds its tasks only weakly.
        self.connections: set[asyncio.Task[None]] = set()
        self.loop = asyncio.new_event_loop()
        self.thread = threading.Thread(target=self.loop.run_forever, daemon=True)
        self.thread.start()

    def attach(self, node: int, port: int) -> str:
        """Connects a node that listens on this port; its address for peers."""

        async def serve(requests: asyncio.StreamReader, to_caller: asyncio.StreamWriter) -> None:
            host = to_caller.get_extra_info("peername")[0]
            caller = int(host.rpartition(".")[2]) if host.startswith("127.0.1.") else 0
            there, back = self.links[caller, node], self.links[node, caller]
            with contextlib.closing(to_caller), contextlib.suppress(OSError):
                # TCP's handshake
                for link in (there, back):
                    await link.wait_until_whole()
                    await asyncio.sleep(link.delay)
                responses, to_callee = await asyncio.open_connection("127.0.0.1", port)
                with contextlib.closing(to_callee):
                    await together(there.carry(requests, to_callee), back.carry(responses, to_caller))

        def accept(requests: asyncio.StreamReader, to_caller: asyncio.StreamWriter) -> None:
            connection = asyncio.create_task(serve(requests, to_caller))
            self.connections.add(connection)
            connection.add_done_callback(self.connections.discard)

        server = asyncio.run_coroutine_threadsafe(asyncio.start_server(accept, "127.0.0.1", 0), self.loop).result()
        self.servers.append(server)
        return f"127.0.0.1:{server.sockets[0].getsockname()[1]}"

    def close(self) -> None:
        async def end() -> None:
            for server in self.servers:
                server.close()
            while tasks := asyncio.all_tasks() - {asyncio.current_task()}:
                for task in tasks:
                    task.cancel()
                await asyncio.wait(tasks)

        asyncio.run_coroutine_threadsafe(end(), self.loop).result()
        self.loop.call_soon_threadsafe(self.loop.stop)
        self.thread.join()
        self.loop.close()
