"""Local stand-ins for a mail server and for Slack. Each points a sample configuration at itself."""

import contextlib
import email
import email.policy
import json
from collections.abc import Iterator
from typing import Any, NamedTuple

from aiosmtpd.controller import Controller
from testkit.checks import TIMEOUT_SECONDS
from testkit.web import Request, Response, free_address, mock_server

TAG = "{{ .CommonAnnotations.tag }}"


class Message(NamedTuple):
    """`tag` identifies the flush that has sent the message."""

    tag: str
    heading: str
    text: str


class Mailbox(list[Message]):
    async def handle_DATA(self, _server: object, _session: object, envelope: Any) -> str:
        parsed = email.message_from_bytes(envelope.content, policy=email.policy.default)
        body = parsed.get_body()
        text = body.get_content().replace("\r\n", "\n") if body else ""
        self.append(Message(str(parsed["X-Tag"]), f"Subject: {parsed['Subject']}", text.strip()))
        return "250 OK"


@contextlib.contextmanager
def mail(config: dict[str, Any]) -> Iterator[list[Message]]:
    address = free_address()
    for receiver in config["receivers"]:
        for settings in receiver["email_configs"]:
            del settings["auth_username"], settings["auth_password_file"]
            settings.update(smarthost=address, require_tls=False, headers=settings["headers"] | {"X-Tag": TAG})

    messages = Mailbox()
    host, port = address.split(":")
    server = Controller(messages, hostname=host, port=int(port), server_hostname="localhost", ready_timeout=TIMEOUT_SECONDS)
    server.start()
    try:
        yield messages
    finally:
        server.stop()


@contextlib.contextmanager
def slack(config: dict[str, Any]) -> Iterator[list[Message]]:
    messages: list[Message] = []

    def receive(request: Request) -> Response:
        [post] = json.loads(request.body)["attachments"]
        heading = f"Slack: {post['title']} [color {post['color']}]"
        if post["fallback"] != post["title"]:
            heading += f"\nPush notification: {post['fallback']}"
        messages.append(Message(post["callback_id"], heading, post["text"]))
        return Response(200, "text/plain", "ok")

    with mock_server(receive) as server:
        for receiver in config["receivers"]:
            for settings in receiver["slack_configs"]:
                del settings["api_url_file"]
                settings.update(api_url=server.url, callback_id=TAG)
        yield messages
