name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  release:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    container:
      image: golang:1.27-bookworm
      options: --privileged --init --volume /tmp --volume /var/lib/containers # the tests create namespaces and mounts
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: ./.github/actions/tools
      - run: |
          micromamba create -q -y -p /opt/release --override-channels -c conda-forge goreleaser=2.11 kubernetes-helm=4
          echo /opt/release/bin >>"$GITHUB_PATH"
      - run: IMAGE_NAME="ghcr.io/${GITHUB_REPOSITORY,,}" make release VERSION="$GITHUB_REF_NAME"
        shell: bash
      - uses: actions/upload-artifact@v4
        with:
          name: gregor-${{ github.ref_name }}
          path: .cache/release/${{ github.ref_name }}
          include-hidden-files: true
          if-no-files-found: error
