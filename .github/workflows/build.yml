name: Build

on:
  workflow_call:
    inputs:
      os:
        description: The runner, which must be able to run the program.
        type: string
        required: true
      target:
        description: The target of Rust, and the name of the artifact with the files.
        type: string
        required: true

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  build:
    runs-on: ${{ inputs.os }}
    timeout-minutes: 90
    env:
      TARGET: ${{ inputs.target }}
      DEBEMAIL: ${{ vars.DEBEMAIL }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: "3.12"
      - if: runner.os == 'Linux'
        run: |
          sudo apt-get update && sudo apt-get install --yes musl-tools
          echo "TARGET_CC=musl-gcc" >> "$GITHUB_ENV"
      # The runner's own copy of `stable` can be older than the code requires.
      - run: rustup update --no-self-update stable && rustup default stable
      - run: rustup target add "$TARGET"
      # The stages run the tests on Linux.
      - if: runner.os != 'Linux'
        run: cargo test --locked --no-fail-fast
      - run: python tools/release/build --target "$TARGET"
      - if: runner.os == 'Linux'
        run: sudo .ci/release/installed --built
      - name: The tag names this version
        run: ls target/packages/swim-"${GITHUB_REF_NAME#v}-$TARGET"*
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ inputs.target }}
          path: target/packages/swim*
