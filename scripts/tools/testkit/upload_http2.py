"""An upload with HTTP/2. It opens its receive window only while it reads the response."""

import ssl

import h2.connection
import h2.events

from testkit.upload import Reply

STREAM = 1


class Http2Upload:
    def __init__(self, connection: ssl.SSLSocket, path: str, headers: dict[str, str]) -> None:
        self.socket = connection
        self.http2 = h2.connection.H2Connection()
        self.events: list[h2.events.Event] = []

        self.http2.initiate_connection()
        target = {":method": "POST", ":scheme": "https", ":authority": "127.0.0.1", ":path": path}
        self.http2.send_headers(STREAM, [*target.items(), *headers.items()])
        self.flush()

    def send(self, body: bytes, is_complete: bool) -> None:
        """Stops early if the node resets the stream, as it does once it has responded."""
        rest = memoryview(body)
        while rest and not any(isinstance(event, h2.events.StreamReset) for event in self.events):
            size = min(len(rest), self.http2.local_flow_control_window(STREAM), self.http2.max_outbound_frame_size)
            if not size:
                self.receive()
                continue
            self.http2.send_data(STREAM, bytes(rest[:size]), end_stream=is_complete and size == len(rest))
            self.flush()
            rest = rest[size:]

    def read(self) -> Reply:
        headers: dict[bytes, bytes] = {}
        body = bytearray()
        while True:
            events, self.events = self.events, []
            for event in events:
                if isinstance(event, h2.events.ResponseReceived):
                    headers.update(event.headers)
                elif isinstance(event, h2.events.DataReceived):
                    body += event.data
                    self.http2.acknowledge_received_data(event.flow_controlled_length, STREAM)
                elif isinstance(event, h2.events.StreamEnded):
                    return Reply(int(headers[b":status"]), float(headers.get(b"retry-after", 0)), bytes(body))
                elif isinstance(event, h2.events.StreamReset):
                    raise ConnectionError("the node has reset the stream")
            self.flush()
            self.receive()

    def flush(self) -> None:
        self.socket.sendall(self.http2.data_to_send())

    def receive(self) -> None:
        data = self.socket.recv(1 << 16)
        if not data:
            raise ConnectionError("the node has closed the connection")
        self.events += self.http2.receive_data(data)
        self.flush()
