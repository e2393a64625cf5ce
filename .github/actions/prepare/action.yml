name: Prepare
description: Restores the caches, and installs the tools that the scripts cannot install themselves
inputs:
  cache:
    description: Name of this job's cache
    required: true
runs:
  using: composite
  steps:
    - uses: actions/cache@v5
      with:
        path: |
          ~/.cache/quartermaster
          /usr/local/cargo/registry
          target/debug/build
        key: ${{ inputs.cache }}-${{ runner.arch }}-${{ hashFiles('Cargo.lock', 'Cargo.toml', 'scripts/setup', 'crates/rocksdb/rocksdb.mk') }}
        restore-keys: ${{ inputs.cache }}-${{ runner.arch }}-
    # The scripts use micromamba to fetch Helm, Kubernetes and cargo-deny.
    - uses: mamba-org/setup-micromamba@v3
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
        generate-run-shell: false
    - shell: bash
      run: |
        git config --global --add safe.directory "$PWD"
        rustup component add clippy rustfmt
