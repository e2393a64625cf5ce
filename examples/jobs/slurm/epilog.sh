#!/bin/sh
# Releases the seats that a Slurm job has left behind on this node. See "Cancelled and suspended jobs" in
# docs/guides/schedulers.md.

# Set the addresses of your nodes.
export QUARTERMASTER_ADDR=https://n1.example:8089,https://n2.example:8089,https://n3.example:8089
export QUARTERMASTER_CA=/etc/quartermaster-slurm/ca.pem
export QUARTERMASTER_TOKEN_FILE=/etc/quartermaster-slurm/epilog.token
# Every job waits for this script, also while the nodes do not respond.
export QUARTERMASTER_TIMEOUT=5s
# Slurm sets no PATH for an epilog.
export PATH=/usr/local/bin:/usr/bin:/bin

# `seat run` and the libraries name their clients after the host and the job.
quartermaster seat sessions --output json \
  | jq --arg job "$(uname -n) job $SLURM_JOB_ID (" '.items[] | select(.client | startswith($job)) | .seat' \
  | xargs --no-run-if-empty --max-args 1 quartermaster seat release

# Any other code would drain the node.
exit 0
