# shellcheck shell=bash
# A Kubernetes of one node, with real pods. Call start_kubernetes only after isolate (lib.sh): it mounts over
# folders of the host, and its processes end with the PID namespace. All files are below $work.
: "${work:?}"
node_address=10.88.0.1

daemon() { "$@" >"$work/$1.log" 2>&1 & }

isolate_node() {
  local folder setting
  for folder in /var/lib /var/log; do mount -t tmpfs tmpfs $folder; done
  ip link add cni0 address 02:00:00:00:00:01 type bridge
  ip address add $node_address/24 dev cni0
  ip link set cni0 up
  # The kubelet demands these settings of the whole kernel. It gets files that show them, and the host keeps its own.
  for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    echo "${setting#*=}" >"/run/${setting//\//.}"
    mount --bind "/run/${setting//\//.}" "/proc/sys/${setting%=*}"
  done
  echo "nameserver $node_address" >/run/resolv.conf
  mount --bind /run/resolv.conf /etc/resolv.conf
}

start_control_plane() {
  local token
  token=$(openssl rand -hex 16)
  echo "$token,admin,admin,system:masters" >"$work/tokens.csv"
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=kubernetes \
    -addext "subjectAltName=IP:$node_address" -keyout "$work/api.key" -out "$work/api.crt" 2>/dev/null
  cat >"$KUBECONFIG" <<END
{"apiVersion": "v1", "kind": "Config", "current-context": "test",
 "clusters": [{"name": "test", "cluster": {"server": "https://$node_address:6443", "certificate-authority": "$work/api.crt"}}],
 "users": [{"name": "admin", "user": {"token": "$token"}}],
 "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}]}
END
  daemon etcd --data-dir /var/lib/etcd --unsafe-no-fsync
  daemon kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $node_address \
    --tls-cert-file "$work/api.crt" --tls-private-key-file "$work/api.key" --token-auth-file "$work/tokens.csv" \
    --service-account-issuer test --service-account-key-file "$work/api.crt" --service-account-signing-key-file "$work/api.key" \
    --service-cluster-ip-range 10.96.0.0/24 --kubelet-preferred-address-types InternalIP \
    --feature-gates PodTopologyLabelsAdmission=true
  await 300 kubectl get --raw /readyz
  daemon kube-controller-manager --kubeconfig "$KUBECONFIG" --secure-port 0 --leader-elect=false --node-monitor-grace-period 10m \
    --service-account-private-key-file "$work/api.key"
  daemon kube-scheduler --kubeconfig "$KUBECONFIG" --secure-port 0 --leader-elect=false
  # As in many clusters, a name may have its former address for 30 s.
  cat >"$work/Corefile" <<END
.:53 {
  kubernetes cluster.local {
    kubeconfig $KUBECONFIG
    ttl 30
  }
  cache 30
}
END
  daemon coredns -conf "$work/Corefile"
  # The zeros keep kube-proxy from changing the connection tracking of the whole kernel.
  daemon kube-proxy --kubeconfig "$KUBECONFIG" --hostname-override node --oom-score-adj 0 --conntrack-max-per-core 0 \
    --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
}

start_containerd() {
  mkdir "$work/cni"
  cat >"$work/cni/bridge.conflist" <<END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "cni0", "isDefaultGateway": true,
 "ipam": {"type": "host-local", "subnet": "${node_address%.*}.0/24"}}]}
END
  cat >"$work/containerd.toml" <<END
version = 2
root = "$work/containerd"
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:test"
restrict_oom_score_adj = true
cni = {bin_dir = "/usr/lib/cni", conf_dir = "$work/cni"}
END
  daemon containerd --config "$work/containerd.toml"
  await 60 ctr version
}

# import_pause_image makes the image that holds the namespaces of each pod, because none can be pulled.
import_pause_image() (
  mkdir "$work/pause" && cd "$work/pause" || exit
  tar -cf layer.tar -C /usr/bin catatonit
  cat >config.json <<END
{"os": "linux", "architecture": "$(go env GOARCH)", "config": {"Entrypoint": ["/catatonit", "-P"]},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum layer.tar | cut -d' ' -f1)"]}}
END
  echo '[{"Config": "config.json", "RepoTags": ["localhost/pause:test"], "Layers": ["layer.tar"]}]' >manifest.json
  tar -c layer.tar config.json manifest.json | ctr -n k8s.io images import -
)

start_kubelet() {
  cat >"$work/kubelet.json" <<END
{"apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
 "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock", "volumePluginDir": "/var/lib/volume-plugins",
 "authentication": {"anonymous": {"enabled": true}, "webhook": {"enabled": false}}, "authorization": {"mode": "AlwaysAllow"},
 "cgroupDriver": "cgroupfs", "cgroupsPerQOS": false, "enforceNodeAllocatable": [], "failCgroupV1": false, "failSwapOn": false,
 "makeIPTablesUtilChains": false, "oomScoreAdj": 0, "protectKernelDefaults": true, "syncFrequency": "10s",
 "evictionHard": {"memory.available": "1Mi"}, "imageGCHighThresholdPercent": 100,
 "clusterDNS": ["$node_address"], "clusterDomain": "cluster.local"}
END
  daemon kubelet --config "$work/kubelet.json" --kubeconfig "$KUBECONFIG" --hostname-override node --node-ip $node_address \
    --node-labels topology.kubernetes.io/zone=zone-a
}

# create_volumes NUMBER. A volume is used once, so a new claim always gets an empty one.
create_volumes() {
  local i
  for i in $(seq "$1"); do
    mkdir -p "$work/volumes/$i" && chmod 777 "$work/volumes/$i"
    cat <<END
{"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "volume-$i"},
 "spec": {"capacity": {"storage": "100Gi"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": "$work/volumes/$i"}}}
END
  done | kubectl create -f - >/dev/null
}

start_kubernetes() {
  isolated || fail 'call isolate before start_kubernetes'
  export KUBECONFIG=$work/kubeconfig KUBECACHEDIR=$work/kubectl
  isolate_node
  start_containerd
  import_pause_image
  start_control_plane
  start_kubelet
  create_volumes 60
  await 300 kubectl wait --for condition=Ready node/node
}
