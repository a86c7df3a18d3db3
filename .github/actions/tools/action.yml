name: tools
description: Installs what .ci/run and make release expect on Debian. They download the rest themselves.
runs:
  using: composite
  steps:
    - shell: bash
      run: |
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
        apt-get -qq update
        apt-get -qq install --no-install-recommends bzip2 default-jdk-headless iproute2 iptables maven podman runc python3-venv
    - uses: actions/setup-node@v4
      with:
        node-version: 20
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
