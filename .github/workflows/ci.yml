name: ci
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
jobs:
  change:
    uses: ./.github/workflows/parts.yml
    with:
      base: ${{ github.event.pull_request.base.sha || (!github.event.created && !github.event.forced && github.event.before) || '' }}
  race:
    uses: ./.github/workflows/parts.yml
    with:
      suite: race
  macos:
    runs-on: macos-latest
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        target: [test, test-clusters]
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version: "1.27"
      - run: CI='' make ${{ matrix.target }} # with CI, the tests that need Linux would fail for their skips
  windows:
    runs-on: windows-latest
    timeout-minutes: 60
    env:
      GOFLAGS: -tags=disable_grpc_modules,grpcnotrace
      RAPID_SEED: 1
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version: "1.27"
      # `make windows` runs the same packages under Wine.
      - run: go test -short -timeout 40m ./tests/process/windows ./storage/... ./internal/neterr ./gregortest ./tests/process/library
