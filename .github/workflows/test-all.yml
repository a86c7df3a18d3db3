name: all suites
on:
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  test-all:
    runs-on: ubuntu-latest
    timeout-minutes: 360
    container:
      image: golang:1.26-bookworm
      options: --privileged --init --volume /tmp --volume /var/lib/containers # the tests create namespaces and mounts
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: ./.github/actions/tools
      - run: make test-all
