# shellcheck shell=bash
# Downloads Prometheus for the tests of the dashboard, and becomes root for the tests of Kubernetes.
#
# packages: iproute2 openssl
# shellcheck disable=SC2154 # Tests/lib.sh sets these variables.
# The package is only unpacked, because installing it would start a server.
unpack_prometheus() {
    (cd "$home" && { apt-get download prometheus || { as_root apt-get update --quiet && apt-get download prometheus; }; }) &&
        dpkg-deb --extract "$home"/prometheus_*.deb .build/prometheus
}
[[ -x .build/prometheus/usr/bin/promtool ]] || check 'Prometheus can be downloaded' unpack_prometheus

if ((EUID != 0)) && as_root unshare --mount true; then
    # Install the Python environment first, and write no files as root into the project.
    use_python
    as_root env GYRE_BINARY="$gyre" NODE_LOGS_DIR="$(mktemp --dry-run)" PYTHONDONTWRITEBYTECODE=1 "$step" "$@"
    exit
fi
