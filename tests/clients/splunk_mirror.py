"""Reads a mirror with Splunk's own library. For each line of input, it prints the licenses, pools and peers as JSON.

QM_URLS, QM_USER and QM_PASSWORD say where and as whom.
"""

import json
import os
import sys
from urllib.parse import urlparse

from splunklib import client

node = urlparse(os.environ["QM_URLS"].split(",")[0])
service = client.connect(
    scheme=node.scheme,
    host=node.hostname,
    port=node.port,
    username=os.environ["QM_USER"],
    password=os.environ["QM_PASSWORD"],
    autologin=True,
)

for _ in sys.stdin:
    lists = {name: client.Collection(service, f"licenser/{name}").list() for name in ("licenses", "pools", "peers")}
    print(json.dumps({name: {entry.name: entry.content for entry in entries} for name, entries in lists.items()}), flush=True)
