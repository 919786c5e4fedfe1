# Runs the checks of CONTRIBUTING.md on a pull request.
name: pull request

on: pull_request

permissions:
  contents: read

concurrency:
  group: pull-request-${{ github.event.number }}
  cancel-in-progress: true

jobs:
  checks:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The tests need Debian's engines, FUSE and namespaces. The init process reaps the engines that they kill.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init --volume /var/lib/containers --volume /tmp --volume /var/tmp
    env:
      CARGO_INCREMENTAL: "0"
      QUORATE_HISTORY: /var/cache/quorate-ci/history.tsv
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade tests build the last release.
          fetch-depth: 0
          persist-credentials: false
      - name: Keep the dates of passes between runs
        uses: actions/cache@v4
        with:
          path: /var/cache/quorate-ci
          key: history-${{ github.run_id }}
          restore-keys: history-
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - run: git config --global safe.directory "$PWD" && rustup component add clippy rustfmt
      - run: make test
      - run: make check
      - run: make share MINUTES=25 BASE="$BASE"
        env:
          BASE: ${{ github.event.pull_request.base.sha }}
