name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  test:
    uses: ./.github/workflows/stages.yml
    with:
      group: default

  stages:
    uses: ./.github/workflows/stages.yml
    with:
      group: release

  linux:
    strategy:
      matrix:
        include:
          - {os: ubuntu-24.04, target: x86_64-unknown-linux-musl}
          - {os: ubuntu-24.04-arm, target: aarch64-unknown-linux-musl}
    uses: ./.github/workflows/build.yml
    with:
      os: ${{ matrix.os }}
      target: ${{ matrix.target }}

  # These systems are not supported, so `publish` must not need this job.
  other-systems:
    strategy:
      fail-fast: false
      matrix:
        include:
          - {os: macos-15, target: aarch64-apple-darwin}
          - {os: windows-2025, target: x86_64-pc-windows-msvc}
    uses: ./.github/workflows/build.yml
    with:
      os: ${{ matrix.os }}
      target: ${{ matrix.target }}

  publish:
    needs: [test, stages, linux]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          pattern: "*-linux-*"
          merge-multiple: true
      - run: sha256sum swim* > SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag swim* SHA256SUMS
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}

  # Adds the files of each other system whose job has passed.
  attach:
    needs: [publish, other-systems]
    if: ${{ !cancelled() && needs.publish.result == 'success' }}
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          merge-multiple: true
      - run: sha256sum swim* > SHA256SUMS
      # A failed upload with `--clobber` would lose a file for Linux.
      - run: rm swim*-linux-* swim*.deb
      - run: gh release upload "$GITHUB_REF_NAME" --clobber ./*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}

  # Each architecture builds on a runner of its own, because emulation would take hours.
  image:
    needs: [test, stages, linux]
    strategy:
      matrix:
        include:
          - {os: ubuntu-24.04, architecture: amd64}
          - {os: ubuntu-24.04-arm, architecture: arm64}
    runs-on: ${{ matrix.os }}
    timeout-minutes: 90
    permissions:
      contents: read
      packages: write
    env:
      ARCHITECTURE: ${{ matrix.architecture }}
    steps:
      - uses: actions/checkout@v7
      - run: tools/release/push image "$ARCHITECTURE"
        env:
          GH_TOKEN: ${{ github.token }}

  # The chart comes last, so that it never names an image that is not there.
  chart:
    needs: [image]
    runs-on: ubuntu-24.04
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v7
      - run: tools/release/push index amd64 arm64
        env:
          GH_TOKEN: ${{ github.token }}
      - run: tools/release/push chart
        env:
          GH_TOKEN: ${{ github.token }}
