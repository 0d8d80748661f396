# shellcheck shell=bash disable=SC2154 # `gyre` and `home` are those of Tests/lib.sh.
# Three nodes as the packages run them: with encryption and users. Sourced after Tests/lib.sh.

# Starts node $1 with the flags behind it, and waits until it listens. Its process is in `pids`.
start_secure_node() {
    local name=n$1
    start_node "$name" --name "$name" --data "$home/$name" --listen "$(node_address "$1")" --http "$(node_page "$1")" \
        --resp "$(resp_address "$1")" --seed "$(node_address 1)" --seed "$(node_address 2)" --seed "$(node_address 3)" --auth on \
        --tls-cert "$home/certs/$name.pem" --tls-key "$home/certs/$name-key.pem" --tls-ca "$home/certs/ca.pem" "${@:2}"
    # shellcheck disable=SC2034 # The step reads it.
    pids[$1]=$node_pid
}

# Takes ports, and makes the certificates in `$home/certs`.
prepare_secure_cluster() {
    local node
    take_ports
    "$gyre" certs init --dir "$home/certs" >/dev/null
    for node in 1 2 3; do "$gyre" certs node "n$node" --dir "$home/certs" >/dev/null; done
}

# Waits for three healthy nodes, and adds the user ops, who may do everything. `as_ops` has the flags to be that user.
await_secure_cluster() {
    local deadline=$((SECONDS + 60))
    (umask 077 && openssl rand -hex 24 >"$home/ops-password")
    as_ops=(--node "$(node_address 1)" --tls-ca "$home/certs/ca.pem" --user ops --secret-file "$home/ops-password" --timeout 10s)
    until "$gyre" user add ops --grant 'read,write,list,admin:*' --password-file "$home/ops-password" --node "$home/n1/admin.sock" \
        --timeout 10s >"$home/out.txt" 2>&1; do
        ((SECONDS < deadline)) || fail "no first user: $(<"$home/out.txt")"
        sleep 0.2
    done
    until "$gyre" status --json "${as_ops[@]}" 2>&1 | tee "$home/out.txt" | jq --exit-status '.healthy and (.nodes | length) == 3' &>/dev/null; do
        ((SECONDS < deadline)) || fail "the cluster does not form: $(<"$home/out.txt")"
        sleep 0.2
    done
}
