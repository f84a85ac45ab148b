#!/usr/bin/env bash
# A real Kubernetes cluster of one machine, made from packages, for tests. ../run installs what it needs.
set -euo pipefail

usage() {
    cat >&2 <<'TEXT'
usage: LAB=FOLDER cluster.sh COMMAND
  check                  say why this machine cannot have a cluster, and fail if so
  up                     start a new cluster
  down                   end it, and delete what `up` made
  image NAME:TAG FILE    load an image with the program FILE, laid out as by deploy/image/Dockerfile
  pod-logs FOLDER        copy the logs of all pods to FOLDER
  run COMMAND...         run a command in the cluster's network, with KUBECONFIG set
  stop PART, start PART  etcd, apiserver, controller-manager, scheduler, containerd, kubelet, proxy, dns, volumes
TEXT
    exit 2
}
fail() { printf 'cluster.sh: %s\n' "$*" >&2; exit 1; }

if [ $# -eq 0 ] || [ -z "${LAB:-}" ]; then usage; fi
self=$(realpath "$0")
here=$(dirname "$self")
LAB=$(realpath -m "$LAB")
state=$LAB/cluster
address=10.200.0.1 # of the machine, of the API server and of DNS; pods are in its /24
services=10.201.0.0/24
cgroup=lab-$(printf %s "$LAB" | cksum | cut -d' ' -f1)
export LAB KUBECONFIG=$state/kubeconfig

# The first process of the cluster's namespaces. Its start time guards against a number that was used again.
started() { cut -d' ' -f22 "/proc/$1/stat" 2>/dev/null; }
first() {
    local pid since
    [ -f "$state/first" ] && read -r pid since <"$state/first" && [ "$(started "$pid")" = "$since" ] && echo "$pid"
}
running() { first || fail "no cluster runs in $LAB"; }
inside() {
    local pid
    pid=$(running)
    nsenter --target "$pid" --net --mount --pid --uts env -i PATH="$PATH" HOME="$state" LAB="$LAB" KUBECONFIG="$KUBECONFIG" "$@"
}
await() {
    local what=$1 until=$((SECONDS + 180))
    shift
    until "$@" >/dev/null 2>&1; do
        [ "$SECONDS" -lt "$until" ] || fail "waited in vain for $what"
        sleep 0.5
    done
}
hierarchies() { findmnt --list --noheadings --types cgroup,cgroup2 --output TARGET; }

write_files() {
    local token name
    mkdir -p "$state"/{log,pid,pki,cni,volumes,sysctl}
    chmod 700 "$state/pki"
    install -d -m 1777 "$state/witness"
    token=$(openssl rand -hex 16)
    echo "$token,admin,admin,system:masters" >"$state/pki/tokens.csv"
    openssl genrsa -out "$state/pki/accounts.key" 2048 2>/dev/null
    # One certificate serves the API server, the kubelet, and the calls from the one to the other.
    openssl req -x509 -newkey rsa:2048 -nodes -days 30 -subj /CN=lab-ca -keyout "$state/pki/ca.key" -out "$state/pki/ca.crt" \
        -addext keyUsage=critical,keyCertSign 2>/dev/null
    openssl req -x509 -newkey rsa:2048 -nodes -days 30 -subj /CN=lab -keyout "$state/pki/lab.key" -out "$state/pki/lab.crt" \
        -CA "$state/pki/ca.crt" -CAkey "$state/pki/ca.key" -addext basicConstraints=CA:FALSE \
        -addext "subjectAltName=IP:$address,IP:${services%.*}.1,DNS:kubernetes.default.svc,DNS:kubernetes.default.svc.cluster.local" 2>/dev/null
    for name in kubeconfig kubelet.yaml containerd.toml Corefile cni/lab.conflist; do
        sed "s|@STATE@|$state|g; s|@ADDRESS@|$address|g; s|@PODS@|${address%.*}.0/24|g; s|@CGROUP@|$cgroup|g; s|@TOKEN@|$token|g" \
            "$here/${name##*/}" >"$state/$name"
    done
    chmod 600 "$KUBECONFIG"
}

# Process 1 of the new namespaces. What it mounts is seen by the cluster alone.
init() {
    local path key
    mount --make-rshared /
    for path in /run /var/log /var/lib; do mount -t tmpfs tmpfs "$path"; done
    # The kubelet insists on setting these, and they count for the whole machine: it gets copies.
    for key in vm/overcommit_memory vm/panic_on_oom kernel/panic kernel/panic_on_oops kernel/keys/root_maxkeys kernel/keys/root_maxbytes; do
        cat "/proc/sys/$key" >"$state/sysctl/${key##*/}"
        mount --bind "$state/sysctl/${key##*/}" "/proc/sys/$key"
    done
    echo "nameserver $address" >"$state/resolv.conf"
    if [ -e /etc/resolv.conf ]; then mount --bind "$state/resolv.conf" /etc/resolv.conf; fi
    hostname lab
    # There is no default route: nothing in the cluster reaches anything else.
    ip link set lo up
    ip link add lab0 address 02:00:00:00:00:01 type bridge
    ip address add "$address/24" dev lab0
    ip link set lab0 up
    ip route add "$services" dev lab0
    sysctl -q net.ipv4.ip_forward=1 net.bridge.bridge-nf-call-iptables=1
    touch "$state/prepared"
    while :; do sleep 3600 & wait; done
}

# Becomes one part of the cluster.
part() {
    local pki=$state/pki
    echo $$ >"$state/pid/$1"
    case $1 in
        etcd) exec etcd --data-dir "$state/etcd" --logger zap --log-level warn --unsafe-no-fsync ;;
        apiserver)
            exec kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address "$address" --advertise-address "$address" \
                --service-cluster-ip-range "$services" --tls-cert-file "$pki/lab.crt" --tls-private-key-file "$pki/lab.key" \
                --token-auth-file "$pki/tokens.csv" --client-ca-file "$pki/ca.crt" --authorization-mode RBAC \
                --kubelet-preferred-address-types InternalIP \
                --kubelet-client-certificate "$pki/lab.crt" --kubelet-client-key "$pki/lab.key" \
                --audit-policy-file "$here/audit.yaml" --audit-log-path "$state/log/audit" --audit-log-maxsize 1000 \
                --service-account-issuer https://kubernetes.default.svc.cluster.local \
                --service-account-key-file "$pki/accounts.key" --service-account-signing-key-file "$pki/accounts.key" ;;
        controller-manager)
            exec kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 --root-ca-file "$pki/ca.crt" \
                --use-service-account-credentials --service-account-private-key-file "$pki/accounts.key" \
                --flex-volume-plugin-dir "$state/plugins" ;;
        scheduler) exec kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 ;;
        containerd) exec containerd --config "$state/containerd.toml" ;;
        kubelet) exec kubelet --config "$state/kubelet.yaml" --kubeconfig "$KUBECONFIG" --root-dir "$state/kubelet" --node-ip "$address" ;;
        proxy)
            # The zeros leave the machine's own settings alone.
            exec kube-proxy --kubeconfig "$KUBECONFIG" --proxy-mode iptables --cluster-cidr "${address%.*}.0/24" --oom-score-adj 0 \
                --conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0 ;;
        dns) exec coredns -conf "$state/Corefile" ;;
        volumes) exec "$here/volumes.sh" "$state/volumes" ;;
        *) usage ;;
    esac
}
start() {
    local name
    for name; do inside setsid --fork "$self" _part "$name" >>"$state/log/$name" 2>&1 </dev/null; done
}
stop() {
    # The number is one of the cluster's own process namespace.
    inside kill -KILL -- "-$(cat "$state/pid/$1")"
    rm "$state/pid/$1"
}

# Loads the folder $2 as the image $1, with $3 as its configuration in JSON.
load() {
    local name=$1 root=$2 config=$3 work layer
    work=$(mktemp -d "$state/image.XXXXXX")
    tar -C "$root" --numeric-owner -cf "$work/layer.tar" .
    layer=$(sha256sum <"$work/layer.tar" | cut -d' ' -f1)
    jq -n --arg arch "$(dpkg --print-architecture)" --arg layer "sha256:$layer" --argjson config "$config" \
        '{architecture: $arch, os: "linux", config: $config, rootfs: {type: "layers", diff_ids: [$layer]}}' >"$work/config.json"
    jq -n --arg name "$name" '[{Config: "config.json", RepoTags: [$name], Layers: ["layer.tar"]}]' >"$work/manifest.json"
    tar -C "$work" -cf "$work/image.tar" manifest.json config.json layer.tar
    inside ctr --address "$state/containerd.sock" --namespace k8s.io images import "$work/image.tar" >/dev/null
    rm -r "$work" "$root"
}
new_root() {
    local root
    root=$(mktemp -d "$state/root.XXXXXX")
    chmod 755 "$root"
    echo "$root"
}
# Copies the program $2 to $3 below the folder $1, with its shared libraries if it has any.
copy_program() {
    local library
    install -D "$2" "$1/$3"
    for library in $(ldd "$2" 2>/dev/null | grep -o '/[^ ]*' || true); do
        # An image has no ld.so.cache, so the loader looks only in its usual folders.
        if [[ $library = */ld-* ]]; then install -D "$library" "$1/$library"; else install -D -t "$1/usr/lib" "$library"; fi
    done
}
image() {
    local root
    running >/dev/null
    root=$(new_root)
    copy_program "$root" "$2" belfry
    strip "$root/belfry"
    install -d -o 65532 -g 65532 "$root/var/lib/belfry"
    load "$1" "$root" '{"Entrypoint": ["/belfry"], "User": "65532:65532", "WorkingDir": "/var/lib/belfry"}'
}
# For the pause container of every pod, and for the Jobs of tests.
busybox_image() {
    local root applet
    root=$(new_root)
    copy_program "$root" "$(command -v busybox)" bin/busybox
    for applet in $(busybox --list | grep -vx busybox); do ln -s busybox "$root/bin/$applet"; done
    install -d -m 1777 "$root/tmp"
    load busybox:lab "$root" '{"Cmd": ["sleep", "2147483647"], "User": "65532:65532", "Env": ["PATH=/bin"]}'
}

# Tries what the cluster needs of the kernel, in namespaces that end with this process.
probe() {
    { ip link add lab0 type bridge && ip link add lab1 type veth peer lab2; } || fail "the kernel has no bridges or no veth devices"
    iptables -w -t nat -A POSTROUTING -m comment --comment probe -m conntrack --ctstate NEW -m mark --mark 1 \
        -m statistic --mode random --probability 0.5 -j MASQUERADE || fail "the kernel lacks the iptables modules of kube-proxy"
    sysctl -q net.bridge.bridge-nf-call-iptables=1 || fail "it needs \`modprobe br_netfilter\`, and a /proc/sys that can be written"
    mount -t overlay overlay -o "lowerdir=$1/lower,upperdir=$1/upper,workdir=$1/work" "$1/lower" ||
        fail "the file system of $LAB cannot hold an overlay: set TMPDIR to another one"
}
check() {
    local controller path folder=$LAB/probe root=/sys/fs/cgroup
    [ -r /dev/kmsg ] || fail "the kubelet needs /dev/kmsg"
    for controller in cpu cpuset memory pids; do
        if [ -e "$root/cgroup.controllers" ]; then
            # With cgroups v2 a cgroup has only the controllers that its parent hands down. The root of a container cannot do that.
            echo "+$controller" >"$root/cgroup.subtree_control" || fail "the cgroup controller $controller cannot be enabled in $root"
        else
            [ -d "$root/$controller" ] || fail "the cgroup controller $controller is not mounted"
        fi
    done
    for path in $(hierarchies); do
        { mkdir "$path/$cgroup-probe" && rmdir "$path/$cgroup-probe"; } || fail "no cgroup can be made in $path"
    done
    mkdir -p "$folder"/{lower,upper,work}
    unshare --net --mount --pid --uts --fork --mount-proc "$self" _probe "$folder"
    rm -r "$folder"
}

up() {
    local path pid
    case $LAB/ in /run/* | /var/log/* | /var/lib/*) fail "the cluster has a /run, /var/log and /var/lib of its own: choose another folder" ;; esac
    [ ! -e "$state" ] || fail "$state exists: \`down\` first"
    write_files
    for path in $(hierarchies); do mkdir -p "$path/$cgroup"; done
    # With cgroups v2 the kubelet asks for this controller too, if the machine has it.
    if grep -qsw hugetlb /sys/fs/cgroup/cgroup.controllers; then echo +hugetlb >/sys/fs/cgroup/cgroup.subtree_control; fi

    setsid unshare --net --mount --pid --uts --fork --mount-proc "$self" _init >"$state/log/init" 2>&1 </dev/null &
    await "the first process" pgrep --parent $!
    pid=$(pgrep --parent $!)
    echo "$pid $(started "$pid")" >"$state/first"
    await "the namespaces" test -e "$state/prepared"

    start etcd apiserver containerd
    await containerd test -S "$state/containerd.sock"
    busybox_image
    await "the API server" inside kubectl get --raw /readyz
    inside kubectl apply -f "$here/storage.yaml" >/dev/null
    start controller-manager scheduler kubelet proxy dns volumes
    await "the machine" inside kubectl wait node/lab --for condition=Ready --timeout 5s
    await "the service account" inside kubectl get serviceaccount default
    # A pod starts, finds a Service by its name, and reaches it.
    inside kubectl run probe --image busybox:lab --restart OnFailure -- nc -w 2 kubernetes.default 443 -e true >/dev/null
    await "the first pod" inside kubectl wait pod/probe --for 'jsonpath={.status.phase}=Succeeded' --timeout 5s
    inside kubectl delete pod probe --wait=false >/dev/null
    echo "the cluster is up after $SECONDS s"
}

down() {
    local pid path
    # With the first process the kernel ends all others, and with them go the mounts and the network.
    if pid=$(first); then
        kill -KILL "$pid"
        await "the end" test ! -e "/proc/$pid/ns/net"
    fi
    for path in $(hierarchies); do
        if [ -d "$path/$cgroup" ]; then await "the end of the pods" find "$path/$cgroup" -depth -type d -delete; fi
    done
    rm -rf --one-file-system "$state"
}

case $1:$# in
    check:1 | up:1 | down:1) "$1" ;;
    image:3) image "$2" "$3" ;;
    start:2 | stop:2) running >/dev/null && "$1" "$2" ;;
    pod-logs:2) inside cp -r /var/log/pods "$2" ;;
    run:1) usage ;;
    run:*) pid=$(running) && exec nsenter --target "$pid" --net -- "${@:2}" ;;
    _init:1) init ;;
    _probe:2) probe "$2" ;;
    _part:2) part "$2" ;;
    *) usage ;;
esac
