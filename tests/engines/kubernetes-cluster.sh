# shellcheck shell=bash
# A Kubernetes with the nodes n1 to n3, for kubernetes.sh. Its control plane and CoreDNS run on the host `head`.
# It has no kube-proxy, since the manifests have only headless services.

# shellcheck disable=SC2034
debian_packages=(containerd runc containernetworking-plugins busybox-static jq openssl)
conda_packages=(kubernetes-{server,node,client}"=1.34.3" etcd=3.4.16 coredns=1.8.4)
# The kubelet would set these for the whole machine, in whichever namespaces it runs.
kubelet_sysctls=(vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000)

# Usage: fetch_kubernetes FOLDER. Runs outside the namespaces.
fetch_kubernetes() {
    command -v micromamba >/dev/null || not_run "it needs micromamba"
    # micromamba would keep its downloads and a list of its environments in the home folder.
    mkdir "$1/mamba"
    HOME=$1/mamba MAMBA_ROOT_PREFIX=$1/mamba CONDA_PKGS_DIRS=$1/mamba/packages \
        micromamba create -q -y -p "$1/kubernetes" --override-channels -c conda-forge "${conda_packages[@]}"
    rm -r "$1/mamba"
}

start_kubernetes() {
    local n
    export PATH=$PATH:$PWD/kubernetes/bin KUBECONFIG=$PWD/kubeconfig HOME=$PWD
    start_control_plane
    start_dns
    pack_image pause '{User: "65535", Entrypoint: ["/bin/busybox", "sleep", "inf"]}' /bin/busybox /bin/busybox >pause.tar
    for n in 1 2 3; do start_node "$n"; done
    within 600 kubectl wait --for=condition=Ready node/n{1,2,3} || not_started "a node"
    within 120 kubectl get serviceaccount default || not_started "the controller manager"
    load_image pause.tar
    make_volumes | kubectl apply -f - >/dev/null
}

not_started() {
    echo "$1 has not started"
    exit 1
}

start_control_plane() {
    local token
    openssl genrsa -out accounts.key 2048 2>/dev/null
    token=$(openssl rand -hex 16)
    echo "$token,admin,admin,system:masters" >tokens.csv
    {
        kubectl config set-cluster test --server https://198.18.0.254:6443 --insecure-skip-tls-verify
        kubectl config set-credentials admin --token "$token"
        kubectl config set-context test --cluster test --user admin
        kubectl config use-context test
    } >/dev/null
    etcd --data-dir /tmp/etcd >etcd.log 2>&1 &
    # With the feature that is turned off, this version of etcd would fill the log with errors.
    kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir certs --advertise-address 198.18.0.254 \
        --token-auth-file tokens.csv --authorization-mode RBAC --service-cluster-ip-range 203.0.113.0/24 \
        --service-account-key-file accounts.key --service-account-signing-key-file accounts.key --service-account-issuer test \
        --kubelet-preferred-address-types InternalIP --feature-gates SizeBasedListCostEstimate=false >apiserver.log 2>&1 &
    within 600 kubectl get --raw /readyz || not_started "the API server"
    kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 --flex-volume-plugin-dir "$PWD/flex" \
        >controllers.log 2>&1 &
    kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0 >scheduler.log 2>&1 &
}

# `ttl` and `cache` are those of kubeadm, so "no such name" is kept for 30 s too.
start_dns() {
    cat >Corefile <<END
.:53 {
    kubernetes cluster.local {
        kubeconfig $KUBECONFIG test
        ttl 30
    }
    cache 30
    loadbalance
    log
}
END
    coredns -conf Corefile >coredns.log 2>&1 &
}

# Usage: start_node N. The node has a process 1 of its own, with which all its processes end.
start_node() {
    add_host "$1"
    ip route add "$(pod_network "$1")" via "198.18.0.$1"
    mkdir -p "n$1"/{lib,log,cni}
    configure_node "$1"
    # The kubelet cannot be that process, since it does not wait for orphans.
    on_host "$1" unshare --pid --fork --mount-proc bash -ec \
        "$(declare -p kubelet_sysctls; declare -f pod_network protect_sysctls run_node); run_node $1" >"kubelet-$1.log" 2>&1 &
}

pod_network() { echo "198.51.100.$(($1 * 64))/26"; }

# The settings for OOM scores and open files let the node run without CAP_SYS_RESOURCE.
configure_node() {
    cat >"n$1/cni/pods.conflist" <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [
 {"type": "bridge", "isDefaultGateway": true, "ipam": {"type": "host-local", "subnet": "$(pod_network "$1")"}}]}
END
    cat >"n$1/containerd.toml" <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "pause:latest"
restrict_oom_score_adj = true
cni = { bin_dir = "/usr/lib/cni", conf_dir = "$PWD/n$1/cni" }
END
    cat >"n$1/kubelet.yaml" <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupRoot: /n$1
clusterDNS: [198.18.0.254]
clusterDomain: cluster.local
evictionHard: {memory.available: 100Mi}
failCgroupV1: false
failSwapOn: false
imageGCHighThresholdPercent: 100
makeIPTablesUtilChains: false
maxOpenFiles: $(ulimit -n)
oomScoreAdj: 0
protectKernelDefaults: true
resolvConf: ""
volumePluginDir: $PWD/n$1/flex
END
}

# Runs in the namespaces of a node.
run_node() {
    local other path file
    protect_sysctls
    # The working folder is below /run, which the node has for itself.
    mkdir /tmp/test
    mount --bind /run/test /tmp/test
    mount -t tmpfs -o mode=755 run /run
    mkdir /run/test
    mount --move /tmp/test /run/test
    cd "/run/test/n$1" || exit
    mount --bind lib /var/lib
    mount --bind log /var/log
    mount --make-rshared /
    for other in 1 2 3; do [ "$other" = "$1" ] || ip route add "$(pod_network "$other")" via "198.18.0.$other"; done
    while read -r _ path _; do mkdir "$path/n$1"; done <../cgroups
    for file in /sys/fs/cgroup/cpuset/cpuset.{cpus,mems}; do [ ! -e "$file" ] || cat "$file" >"${file%/*}/n$1/${file##*/}"; done
    containerd --config containerd.toml >"../containerd-$1.log" 2>&1 &
    until ctr version >/dev/null 2>&1; do sleep 0.5; done
    kubelet --config kubelet.yaml --kubeconfig "$KUBECONFIG" --node-ip "198.18.0.$1" &
    wait
}

# Makes all settings of the kernel read-only, except those of the node's network. The kubelet reads copies with its values.
protect_sysctls() {
    local setting copy
    mount --bind /proc/sys/net /proc/sys/net
    mount --rbind /proc/sys /proc/sys
    mount -o remount,bind,ro /proc/sys
    for setting in "${kubelet_sysctls[@]}"; do
        copy=$(mktemp)
        echo "${setting#*=}" >"$copy"
        mount --bind "$copy" "/proc/sys/${setting%=*}"
    done
}

# Prints the machine's values of the settings that the kubelet would change.
machine_sysctls() { (cd /proc/sys && grep . "${kubelet_sysctls[@]%=*}"); }

# Usage: first_process N. Prints the id that process 1 of a node has on `head`.
first_process() {
    local pid
    for pid in $(ip netns pids "n$1"); do
        ! grep -Eqs "^NSpid:\s+$pid\s+1$" "/proc/$pid/status" || echo "$pid"
    done
}

# Usage: on_node N COMMAND...
on_node() { nsenter --target "$(first_process "$1")" --all "${@:2}"; }

# Usage: power_off N. Nothing on the node can say farewell.
power_off() {
    ip link set "v$1" down
    kill -KILL "$(first_process "$1")"
}

# Usage: pack_image NAME CONFIG PROGRAM PATH. Prints an archive of an image with the program at PATH, and its libraries.
pack_image() (
    program=$(realpath "$3")
    cd "$(mktemp -d)" || exit
    install -D "$program" "root$4"
    for library in $(ldd "$program" 2>/dev/null | grep -o '/[^ ]*'); do install -D "$library" "root$library"; done
    tar -C root -cf layer.tar .
    jq -n --arg id "sha256:$(sha256sum <layer.tar | cut -c -64)" --arg architecture "$(dpkg --print-architecture)" \
        "{\$architecture, os: \"linux\", config: $2, rootfs: {type: \"layers\", diff_ids: [\$id]}}" >config.json
    jq -n --arg tag "$1:latest" '[{Config: "config.json", RepoTags: [$tag], Layers: ["layer.tar"]}]' >manifest.json
    tar -c manifest.json config.json layer.tar
)

# Usage: load_image ARCHIVE
load_image() {
    local n
    for n in 1 2 3; do on_node "$n" ctr -n k8s.io images import - <"$1" >/dev/null; done
}

# Prints a default storage class, and local volumes for it on each node.
make_volumes() {
    local name
    cat <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
END
    for name in n{1,2,3}-{a,b,c,d,e,f}; do
        mkdir "${name%-*}/lib/$name"
        cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: $name}
spec:
  accessModes: [ReadWriteOnce]
  capacity: {storage: 1Gi}
  local: {path: /var/lib/$name}
  nodeAffinity: {required: {nodeSelectorTerms: [matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [${name%-*}]}]]}}
  storageClassName: local
END
    done
}
