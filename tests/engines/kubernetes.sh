#!/usr/bin/env bash
# Runs the commands of docs/{kubernetes,load}.md on a real Kubernetes with three nodes.
# Usage: kubernetes.sh BRUIT, with a static program.
# shellcheck source-path=SCRIPTDIR disable=SC2329 # `check` and `within` call the functions.
. "$(dirname "$0")/lib.sh"
. "$(dirname "$0")/kubernetes-cluster.sh"

prepare() {
    "$1/contrib/container/image.sh" "$1/bruit.tar" "$1/bin/bruit"
    fetch_kubernetes "$1"
}

# Usage: follow PAGE HEADING [N]. Runs the Nth block of commands below a heading of the manual, with its output in the file `said`.
follow() {
    local commands status=0
    commands=$(awk -v heading="## $2" -v wanted="${3:-1}" '
        /^## / { is_here = $0 == heading }
        /^```/ { is_block = is_here && $0 == "```sh" && ++blocks == wanted; next }
        is_block' "docs/$1.md")
    timeout 10m bash -euo pipefail -c "${commands:?the manual has no such commands}" >said 2>&1 || status=$?
    cat said >>manual.log
    return "$status"
}

# Like `follow`, but shows the cause of a failure.
works() {
    follow "$@" && return
    cat said
    kubectl get pods -o wide
    kubectl logs -l app.kubernetes.io/name --prefix --tail 5 --ignore-errors
    return 1
}

fails() { ! "$@"; }
has_said() { grep -Eq -- "$1" said || ! cat said; }
quietly() { "$@" >/dev/null; }

# Usage: ask POD ARGUMENT...
ask() { kubectl exec "$1" -- /bruit "${@:2}"; }
pods() { kubectl get pods -l app.kubernetes.io/name=bruit -o jsonpath='{.items[*].metadata.name}'; }

# Usage: all_pods COUNT COMMAND... There are so many pods, and the command succeeds with each as its last argument.
all_pods() {
    local pod all
    read -ra all <<<"$(pods)"
    [ "${#all[@]}" -eq "$1" ] || return 1
    for pod in "${all[@]}"; do "${@:2}" "$pod" || return 1; done
}

# Usage: shows COMMAND FILTER POD. The filter of jq is true for the document of the command.
shows() {
    local words
    read -ra words <<<"$1"
    ask "$3" "${words[@]}" --json | jq -e "$2" >/dev/null
}

# Usage: has_logged PATTERN POD
has_logged() { [[ $(kubectl logs "$2") =~ $1 ]]; }

# Usage: write_key KEY. Returns when all members have it.
write_key() { quietly ask bruit-0 set "$1" "value of $1" --wait 100% --timeout 2m; }
has_key() { [ "$(ask "$2" get --raw "$1")" = "value of $1" ]; }
sees() { quietly ask "$2" wait --members "$1" --exactly --timeout 2m; }

# Usage: is_whole COUNT KEY. So many pods see each other, and have the key.
is_whole() { all_pods "$1" sees "$1" && within 60 all_pods "$1" has_key "$2"; }
no_container_has_failed() { kubectl get pods -o json | jq -e 'all(.items[].status.containerStatuses[]; .restartCount == 0)' >/dev/null; }

# The server fills in the default policy, which is `Always` for the tag `latest`.
never_pulls() {
    kubectl create --dry-run=server -f "$1" -o json 2>/dev/null |
        jq -se '[.. | .imagePullPolicy? // empty] == ["Never"]' >/dev/null
}

image() {
    local manifest
    for manifest in contrib/{kubernetes/*,load/kubernetes}.yaml; do check "$manifest never pulls" never_pulls "$manifest"; done
    sed /imagePullPolicy/d contrib/kubernetes/statefulset.yaml >pulling.yaml
    check "a manifest without that policy would" fails never_pulls pulling.yaml
    contrib/container/image.sh other.tar /bin/bash 2>said || true
    check "a program that needs libraries gets no image" has_said 'is linked dynamically'
    contrib/container/image.sh bin/bruit bin/bruit 2>said || true
    check "the archive does not replace the program" has_said 'would replace the program'
    check "the image has no file but the program" [ "$(tar -xOf bruit.tar layer.tar | tar -t | grep -v '/$')" = bruit ]
    load_image bruit.tar
}

# Usage: print_start TIME. Prints when the three pods have reached each stage, in seconds after TIME.
print_start() {
    local pod stage at
    for pod in $(pods); do
        printf '      %s:' "$pod"
        for stage in 'container runs=looking up' 'name resolved= started '; do
            at=$(kubectl logs --timestamps "$pod" | awk -v text="${stage#*=}" 'index($0, text) && !seen++ { print $1 }')
            printf ' %s after %s s,' "${stage%=*}" "$(since "$1" "$(date -d "$at" +%s.%N)")"
        done
        echo " $(kubectl logs "$pod" | grep -c 'no seed has an address') failed lookups"
    done
}
since() { awk -v from="$1" -v to="$2" 'BEGIN { printf "%.1f", to - from }'; }

# Usage: http_status POD PATH
http_status() {
    local status connection
    exec {connection}<>"/dev/tcp/$(kubectl get pod "$1" -o jsonpath='{.status.podIP}')/9464"
    printf 'GET %s HTTP/1.0\r\n\r\n' "$2" >&"$connection"
    read -r _ status _ <&"$connection"
    echo "$status"
}

deploy() {
    local began watcher
    check "the Secret is made" works kubernetes Deploy 1
    kubectl get statefulsets --watch --no-headers > >(grep -qm 1 ' 3/3 ' && echo "$EPOCHREALTIME" >ready_at) 2>/dev/null &
    watcher=$! began=$EPOCHREALTIME
    check "the StatefulSet is deployed" works kubernetes Deploy 2
    kill "$watcher" 2>/dev/null || true
    [ ! -s ready_at ] || echo "      from kubectl apply to three ready pods: $(since "$began" "$(<ready_at)") s"
    print_start "$began"
    check "all agents wait before their first lookup" all_pods 3 has_logged 'looking up the seeds in 2s'
    check "all agents encrypt, and have the label of the namespace" \
        all_pods 3 shows info '.cluster == "bruit.default" and (.seal.keys | length == 1)'
    check "a shared key is written" write_key first
    check "other hosts get the health checks" [ "$(http_status bruit-0 /readyz)" = 200 ]
    check "they do not get the page" [ "$(http_status bruit-0 /) $(http_status bruit-0 /status.json)" = '403 403' ]
}

# The second container has its own process ids, and shares only the folder of the socket.
sidecar() {
    local container='{image: "bruit:latest", imagePullPolicy: "Never", env: [{name: "BRUIT_CONTROL", value: "/run/bruit/bruit.sock"}],
        volumeMounts: [{name: "run", mountPath: "/run/bruit"}], securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: ["ALL"]}}}'
    jq -n "{apiVersion: \"v1\", kind: \"Pod\", metadata: {name: \"sidecar\"}, spec: {restartPolicy: \"Never\", enableServiceLinks: false,
        securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, seccompProfile: {type: \"RuntimeDefault\"}},
        volumes: [{name: \"run\", emptyDir: {}}],
        containers: [$container + {name: \"agent\", args: [\"agent\", \"--name\", \"beside\"]},
            $container + {name: \"client\", args: [\"wait\", \"--members\", \"1\", \"--json\", \"--timeout\", \"2m\"]}]}}" |
        quietly kubectl apply -f -
    check "a sidecar reaches the agent of its pod" within 300 sidecar_has_answer
    quietly kubectl delete pod sidecar
}
sidecar_has_answer() { kubectl logs sidecar -c client | jq -se '.[0].self == "beside"'; }

resize() {
    size=5 check "the cluster grows" works kubernetes Resize
    check "five agents have the shared key" is_whole 5 first
    size=3 check "the cluster shrinks" works kubernetes Resize
    check "the two pods have left it" quietly ask bruit-0 wait --members 2 --state left --timeout 2m
    check "three agents have the shared key" within 120 is_whole 3 first
}

replace_key() {
    local old new
    old=$(ask bruit-0 info --json | jq -r '.seal.keys[0]')
    bruit keygen other.key --beside bruit.key >/dev/null
    kubectl exec -i bruit-0 -- /bruit keyring install - <other.key >said 2>&1 || true
    check "in a pod, install advises to change the Secret" has_said 'change the Secret with kubectl'
    check "the Secret gets a new key" works kubernetes 'Replace the key' 1
    new=$(grep -Eo '[0-9a-f]{2}$' said | head -n 1)
    old=$old new=$new check "the key is replaced" works kubernetes 'Replace the key' 2
    check "remove advises to change the Secret" has_said "^$old is still in the key file .*; remove it from the Secret"
    check "so do the logs" within 60 all_pods 3 has_logged 'give the Secret the keys'
    check "no command advises install" fails grep 'keyring install' said
    check "no log advises install" all_pods 3 fails has_logged 'keyring install'
    check "only the new key is in any agent or file" \
        within 300 shows 'keyring list' "[.keys[] | [.key, .encrypting]] == [[\"$new\", 3]]" bruit-0
    check "no datagram was refused" all_pods 3 shows stat '.counters | .seal_unknown_key + .seal_forged + .seal_missing == 0'
}

restart_everything() {
    check "all pods restart at once" works kubernetes 'Restart everything'
    check "they have read their data folders" all_pods 3 has_logged ' \([1-9][0-9]* writes? restored'
    check "the shared key has survived" is_whole 3 first
}

upgrade() {
    check "the pods restart one after the other" works kubernetes Upgrade 1
    check "the shared key has survived" is_whole 3 first
    check "no container has failed" no_container_has_failed
}

load_job() {
    check "the load job succeeds beside the StatefulSet" works load Kubernetes 1
    sed -n '/ agents, of which /,$p' said | sed '$d'
    check "it prints one report of four agents" [ "$(grep -c '^4 agents, of which bruit-load-0 publishes' said)" -eq 1 ]
    check "all rumors were published" has_said '^published +30000$'
    check "each has arrived at three agents" has_said '^delivered +90000 \(100\.000 %\)'
    check "the job is removed" works load Kubernetes 2

    # The publisher fails when all pods run, since its agent refuses such rumors.
    sed -i 's/--size, "64"/--size, "64000"/' contrib/load/kubernetes.yaml
    check "the commands fail with a job that fails" fails follow load Kubernetes 1
    check "they print the cause" has_said 'error: the payload has 64000 bytes'
    check "they have not waited for a time limit" has_said 'job.batch/bruit-load condition met'
    check "nor has the job" [ "$(kubectl get job bruit-load -o jsonpath='{.status.conditions[0].reason}')" = BackoffLimitExceeded ]
    check "the job is removed" works load Kubernetes 2
}

daemon_set() {
    local socket=(--control /run/bruit/bruit.sock)
    kubectl label --overwrite namespace default pod-security.kubernetes.io/enforce=privileged >/dev/null
    check "the DaemonSet is deployed" works kubernetes 'One agent on each host'
    check "root on a host sees three members" on_node 2 bruit wait --members 3 --exactly --timeout 2m "${socket[@]}"
    check "its agent has the name of the host, and a label of its own" \
        [ "$(on_node 2 bruit info --json "${socket[@]}" | jq -r '.name + " " + .cluster')" = 'n2 bruit-hosts.default' ]
    check "it encrypts, and has a data folder" \
        [ "$(on_node 2 bruit info --json "${socket[@]}" | jq '.seal != null and .storage != null')" = true ]
}

lose_node() {
    local -x pod node
    local witness
    # Take a node with one pod, since the scheduler may have put two on another.
    read -r pod node witness < <(kubectl get pods -l app.kubernetes.io/name=bruit -o json | jq -r '
        .items | group_by(.spec.nodeName) | sort_by(length) | "\(.[0][0] | .metadata.name + " " + .spec.nodeName) \(.[1][0].metadata.name)"')
    power_off "${node#n}"
    check "the agent of a lost node is declared dead" quietly ask "$witness" wait --members 1 --state dead --timeout 2m
    check "its volume is given up" works kubernetes 'Lose a node' 1
    check "its pod is replaced" works kubernetes 'Lose a node' 2
    check "the new pod has the shared key" within 300 is_whole 3 first
}

isolate "${1:-}" "${debian_packages[@]}"
sysctls=$(machine_sysctls)
start_kubernetes
kubectl label namespace default pod-security.kubernetes.io/enforce=restricted >/dev/null
image
sidecar
deploy
resize
replace_key
restart_everything
upgrade
load_job
daemon_set
lose_node
check "the settings of the machine's kernel are unchanged" [ "$(machine_sysctls)" = "$sysctls" ]
finish
