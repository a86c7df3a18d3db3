# Runs parts of .ci/suites in parallel, each as one job.
name: parts
on:
  workflow_call:
    inputs:
      suite:
        description: A suite, or "all". The default is the parts that the change requires.
        type: string
      base:
        description: The commit with which the change is compared.
        type: string
permissions:
  contents: read
jobs:
  list:
    runs-on: ubuntu-latest
    timeout-minutes: 10
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: actions/setup-go@v5
        with:
          go-version: "1.27"
          cache: false
      - id: list
        shell: bash
        env:
          BASE: ${{ inputs.base }}
          SUITE: ${{ inputs.suite }}
        run: |
          parts=$(go run ./tests/ci ${SUITE:+"$SUITE"} | jq -Rnc '[inputs | split(" ")[0]]')
          echo "parts=$parts" >>"$GITHUB_OUTPUT"
  run:
    name: ${{ matrix.part }}
    needs: list
    runs-on: ubuntu-latest
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
    container:
      image: golang:1.27-bookworm
      options: --privileged --init --volume /tmp --volume /var/lib/containers # the tests create namespaces and mounts
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: ./.github/actions/tools
      - if: matrix.part == 'kernel/tls'
        run: apt-get -qq install --no-install-recommends qemu-system-x86 cpio xz-utils
      - run: .ci/run "$PART"
        env:
          PART: ${{ matrix.part }}
