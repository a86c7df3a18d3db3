# Archives, deb and rpm packages, and their checksums. `make packages` builds them from the working tree, and
# `make release` gives them a version. Neither publishes anything.
version: 2
project_name: gregor
dist: .cache/dist

snapshot:
  version_template: '{{ envOrDefault "RELEASE_NUMBER" (printf "%s-SNAPSHOT-%s" .Version .ShortCommit) }}'

before:
  hooks: [deploy/packages/prepare]

builds:
  - main: ./cmd/gregor
    targets: [linux_amd64, linux_arm64, darwin_amd64, darwin_arm64, windows_amd64]
    env: [CGO_ENABLED=0]
    flags: [-trimpath, -pgo=cmd/gregor/cpu.pgo]
    tags: [disable_grpc_modules, grpcnotrace]
    ldflags: ["-s -w -X main.releaseVersion=v{{ .Version }}"]
    mod_timestamp: "{{ .CommitTimestamp }}"

archives:
  - wrap_in_directory: true
    format_overrides:
      - {goos: windows, formats: [zip]}
    files:
      - {src: .cache/packages/doc, dst: .}
      - {src: .cache/packages/completions, dst: completions}

nfpms:
  - formats: [deb, rpm]
    # GitHub would replace the ~ of a prerelease in the name of an asset, which checksums.txt would then not find.
    file_name_template: '{{ replace .ConventionalFileName "~" "." }}'
    description: Kafka broker and KRaft controller in one binary
    maintainer: The gregor project
    license: Apache-2.0
    section: net
    priority: optional
    deb:
      predepends: [passwd]
    overrides:
      rpm:
        dependencies: [/usr/sbin/useradd]
    scripts:
      preinstall: deploy/packages/preinstall
      postinstall: deploy/packages/postinstall
      preremove: deploy/packages/preremove
      postremove: deploy/packages/postremove
    contents:
      - {src: deploy/systemd/gregor.service, dst: /usr/lib/systemd/system/gregor.service, file_info: {mode: 0644}}
      - {src: deploy/systemd/gregor-backup.service, dst: /usr/lib/systemd/system/gregor-backup.service, file_info: {mode: 0644}}
      - {src: deploy/systemd/gregor-backup.timer, dst: /usr/lib/systemd/system/gregor-backup.timer, file_info: {mode: 0644}}
      - {src: deploy/systemd/gregor-mirror.service, dst: /usr/lib/systemd/system/gregor-mirror.service, file_info: {mode: 0644}}
      - {src: deploy/systemd/backup-metrics, dst: /usr/lib/gregor/backup-metrics, file_info: {mode: 0755}}
      - {dst: /etc/gregor, type: dir, file_info: {mode: 0755}}
      # The files of `gregor init` keep the data and the audit log beside server.properties.
      - {src: /var/lib/gregor, dst: /etc/gregor/data, type: symlink}
      - {src: /var/log/gregor, dst: /etc/gregor/logs, type: symlink}
      # These files may get passwords.
      - src: deploy/systemd/server.properties
        dst: /etc/gregor/server.properties
        type: config|noreplace
        file_info: {owner: root, group: gregor, mode: 0640}
      - src: deploy/systemd/backup.env
        dst: /etc/gregor/backup.env
        type: config|noreplace
        file_info: {owner: root, group: gregor, mode: 0640}
      - src: deploy/systemd/mirror.env
        dst: /etc/gregor/mirror.env
        type: config|noreplace
        file_info: {owner: root, group: gregor, mode: 0640}
      # Not in /usr/bin, where another Kafka may have scripts with these names.
      - {dst: /usr/lib/gregor, type: dir, file_info: {mode: 0755}}
      - {src: .cache/packages/scripts, dst: /usr/lib/gregor/bin, type: tree}
      - {src: .cache/packages/doc, dst: /usr/share/doc/gregor, type: tree}
      - {src: .cache/packages/completions/gregor.bash, dst: /usr/share/bash-completion/completions/gregor}
      - {src: .cache/packages/completions/gregor.fish, dst: /usr/share/fish/vendor_completions.d/gregor.fish}
      - {src: .cache/packages/completions/gregor.zsh, dst: /usr/share/zsh/vendor-completions/_gregor, packager: deb}
      - {src: .cache/packages/completions/gregor.zsh, dst: /usr/share/zsh/site-functions/_gregor, packager: rpm}

checksum:
  name_template: checksums.txt

release:
  disable: true
