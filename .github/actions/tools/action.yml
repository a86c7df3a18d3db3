name: tools
description: Installs what .ci/run and make release expect on Debian. They download the rest themselves.
runs:
  using: composite
  steps:
    - shell: bash
      run: |
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
        apt-get -qq update
        apt-get -qq install --no-install-recommends bzip2 iproute2 iptables maven podman runc
    # With cgroup v2, a group that contains processes cannot give controllers to its children, which containerd needs.
    - shell: bash
      run: |
        cd /sys/fs/cgroup
        [[ -w cgroup.subtree_control ]] || exit 0
        mkdir -p job
        for _ in {1..20}; do
          xargs -r -n 1 <cgroup.procs >job/cgroup.procs || true # a process may have exited
          if sed 's/[a-z_]\+/+&/g' cgroup.controllers >cgroup.subtree_control; then exit 0; fi
          sleep 1
        done
        exit 1
    - uses: actions/setup-node@v4
      with:
        node-version: 26
    - uses: actions/setup-python@v5
      with:
        python-version: "3.15"
    - uses: actions/setup-java@v4
      with:
        distribution: temurin
        java-version: 25
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
