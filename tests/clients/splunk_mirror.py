"""Reads a mirror with Splunk's own library, and compares it with the responses of the license master that it mirrors.

QM_URLS, QM_USER and QM_PASSWORD say where and as whom. QM_POOLS and QM_PEERS are the master's responses in JSON.
"""

import json
import os
from urllib.parse import urlparse

from splunklib import client

node = urlparse(os.environ["QM_URLS"].split(",")[0])
service = client.connect(
    scheme=node.scheme, host=node.hostname, port=node.port, username=os.environ["QM_USER"], password=os.environ["QM_PASSWORD"]
)
pools = {pool.name.lower(): pool.content for pool in client.Collection(service, "licenser/pools").list()}
peers = {peer.name: peer.content for peer in client.Collection(service, "licenser/peers").list()}

for entry in json.loads(os.environ["QM_POOLS"])["entry"]:
    expected = entry["content"]
    if expected["stack_id"] in ("free", "forwarder"):
        continue
    served = pools[entry["name"].lower()]
    assert served["stack_id"] == expected["stack_id"].lower(), served
    assert (served["quota"], served["description"]) == (str(expected["quota"]), expected["description"]), served
    assert set(served["peers"]) >= set(expected["peers"]), served

for entry in json.loads(os.environ["QM_PEERS"])["entry"]:
    assert peers[entry["name"]]["label"] == entry["content"]["label"], entry
    assert entry["content"]["active_pool_ids"][0] in peers[entry["name"]]["active_pool_ids"], entry
