# See docs/contributing/development.md#releases.
name: CI

on:
  pull_request:
  push:
    branches: [main]
    tags: ["v*"]
  schedule:
    - cron: "17 5 * * 1"
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

env:
  # The restored caches would otherwise make the scripts assume that files are being edited.
  CARGO_INCREMENTAL: 0

jobs:
  test:
    if: github.event_name != 'schedule'
    name: ${{ matrix.steps }}
    strategy:
      fail-fast: false
      matrix:
        # Steps that use the same build share a job. `scripts/test scripts` checks that no step is missing.
        include:
          - steps: format scripts alerts messages licenses
          - steps: clippy client
          - steps: --short tidy compile rules unit in_memory processes
          - steps: --rest rules
          - steps: --rest unit
          - steps: --rest in_memory docs
          - steps: --rest processes
          - steps: released upgrade restore scorecard unattended audit generated python browser panels chart packages
    runs-on: ubuntu-latest
    container:
      image: rust:1.100-bookworm
      # The tests kill processes, so something has to reap the orphans. Chromium needs more shared memory than the default,
      # and the full-disk tests mount file systems.
      options: --init --shm-size 1g --privileged
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with: { persist-credentials: false }
      - uses: ./.github/actions/prepare
        with:
          cache: test-${{ strategy.job-index }}
      - run: scripts/test ${{ matrix.steps }}
        # The job `soak` builds the latest release, and upgrades from it.
        env: { QM_ALLOW_SKIP: latest-release }

  macos:
    if: github.event_name != 'schedule'
    runs-on: macos-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with: { persist-credentials: false }
      - run: rustup toolchain install 1.100 --profile minimal
      - run: cargo +1.100 check --locked --package quartermaster-standalone

  # The two ways to start on a laptop that the README and the scripts name.
  compose:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-latest, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with: { persist-credentials: false }
      - run: docker compose up --detach
      - name: Check the nodes and the monitoring
        run: |
          timeout 180 bash -c 'until docker compose exec -T n1 quartermaster status; do sleep 5; done'
          for url in 127.0.0.1:9090/-/ready 127.0.0.1:9093/-/ready 127.0.0.1:3000/api/health; do
            curl --fail --silent --show-error --retry 30 --retry-delay 2 --retry-all-errors "http://$url"
          done
      - name: Fetch a dashboard, and run a query through Grafana
        shell: bash
        run: |
          grafana() { curl --fail-with-body --silent --show-error "http://127.0.0.1:3000/api/$1" "${@:2}"; }
          query='{"from": "now-5m", "to": "now", "queries": [
            {"refId": "A", "datasource": {"uid": "prometheus"}, "instant": true, "expr": "sum(quartermaster_raft_has_leader)"}]}'
          # Provisioning and the first scrapes take a moment.
          for _ in {1..30}; do
            grafana dashboards/uid/quartermaster-licenses | jq --exit-status '.dashboard.panels | length > 0' &&
              grafana ds/query --json "$query" | jq --exit-status '.results.A.frames[0].data.values[1] == [3]' &&
              exit 0
            sleep 4
          done
          exit 1
      - if: failure()
        run: docker compose logs --tail 100

  macos-node:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: macos-latest
    timeout-minutes: 90
    # crates/rocksdb only knows how to compile RocksDB on Linux.
    env: { ROCKSDB_COMPILE: 1 }
    steps:
      - uses: actions/checkout@v7
        with: { persist-credentials: false }
      - run: rustup toolchain install 1.100 --profile minimal
      - run: cargo +1.100 build --locked
      - name: Start a node, and wait until it is ready
        run: |
          cargo +1.100 run --locked -- serve --dev &
          node=$!
          curl --fail --silent --show-error --retry 30 --retry-delay 2 --retry-all-errors http://127.0.0.1:8089/readyz
          kill "$node"
          wait "$node"

  soak:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    container:
      image: rust:1.100-bookworm
      options: --init --shm-size 2g --privileged
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v7
        # The upgrade tests need the commits of the releases.
        with: { persist-credentials: false, fetch-depth: 0 }
      - uses: ./.github/actions/prepare
        with: { cache: soak }
      - run: scripts/soak smoke
        # Debian has no package of Fluent Bit, and the job `portable` tests the packages.
        env: { QM_ALLOW_SKIP: "fluent-bit,packages" }

  advisories:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' || github.ref_type == 'tag'
    runs-on: ubuntu-latest
    container: rust:1.100-bookworm
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with: { persist-credentials: false }
      - name: Check the dependencies for advisories
        run: |
          . scripts/setup
          need_cargo_deny
          "$QM_DENY" --locked --workspace check advisories

  # This job uses no cache, so that the packages depend only on the tagged commit.
  package:
    if: github.ref_type == 'tag'
    needs: [test, macos, advisories]
    strategy:
      matrix:
        include:
          - { name: amd64, runner: ubuntu-latest }
          - { name: arm64, runner: ubuntu-24.04-arm }
          - { name: client, runner: ubuntu-latest, flag: --client }
    runs-on: ${{ matrix.runner }}
    container:
      image: rust:1.100-bookworm
      options: --init
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
        with: { persist-credentials: false }
      - name: Check that the tag matches the version
        run: grep --fixed-strings --line-regexp "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - run: git config --global --add safe.directory "$PWD"
      - uses: mamba-org/setup-micromamba@v3
        with: { micromamba-binary-path: /usr/local/bin/micromamba, init-shell: none, generate-run-shell: false }
      - run: scripts/package ${{ matrix.flag }} target/package
      - uses: actions/upload-artifact@v7
        with:
          name: quartermaster-${{ github.ref_name }}-${{ matrix.name }}
          path: target/package/
          if-no-files-found: error

  portable:
    needs: package
    runs-on: ubuntu-latest
    container:
      image: rust:1.100-bookworm
      options: --init --privileged
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with: { persist-credentials: false }
      - uses: mamba-org/setup-micromamba@v3
        with: { micromamba-binary-path: /usr/local/bin/micromamba, init-shell: none, generate-run-shell: false }
      - uses: actions/download-artifact@v7
      - run: scripts/soak portable --packages quartermaster-*-amd64 --clients quartermaster-*-client
