name: Test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, macos-15, windows-2025]
    runs-on: ${{ matrix.os }}
    # The other systems are not supported: their jobs show a failure, but the workflow passes.
    continue-on-error: ${{ !startsWith(matrix.os, 'ubuntu') }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
      # The runner's own copy of `stable` can be older than the code requires.
      - run: rustup update --no-self-update stable && rustup default stable
      - uses: Swatinem/rust-cache@v2
        with:
          cache-on-failure: true
          save-if: ${{ github.ref == 'refs/heads/main' }}
      - run: cargo run --locked --example cluster
      - run: cargo test --locked --no-fail-fast

  stages:
    uses: ./.github/workflows/stages.yml
    with:
      group: default
