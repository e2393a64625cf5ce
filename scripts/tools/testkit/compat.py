"""What Python 3.10, as in Ubuntu 22.04, lacks."""

import re
import sys
from datetime import datetime, timezone
from typing import Any

UTC = timezone.utc


def parse_time(text: str) -> datetime:
    """A time in RFC 3339."""
    text = re.sub(r"\.(\d+)", lambda fraction: f".{fraction[1]:0<6.6}", text)
    return datetime.fromisoformat(text.replace("Z", "+00:00"))


def parse_toml(text: str) -> dict[str, Any]:
    if sys.version_info >= (3, 11):
        from tomllib import loads
    else:
        from tomli import loads  # scripts/tool fetches it
    return dict(loads(text))
