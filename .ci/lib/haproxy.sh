# For scripts that need HAProxy, which `source` this file after they have set $target.
debian=$target/tools/debian
export PATH="$debian/usr/sbin:$PATH:/usr/sbin"

has() { for program in "$@"; do command -v "$program" > /dev/null || return; done; }

# Installs HAProxy and these packages from Debian, if this machine permits it.
install_haproxy_with() {
  [ "$(id -u)" -eq 0 ] && has apt-get || return 0
  export DEBIAN_FRONTEND=noninteractive
  mkdir -p "$debian"
  # HAProxy is only unpacked, because its installation would start a server.
  {
    apt-get -qq update
    libraries=$(apt-cache depends haproxy | awk '$1 == "Depends:" && $2 ~ /^lib/ { print $2 }')
    apt-get -qq install -y --no-install-recommends "$@" $libraries
    (cd "$debian" && apt-get -qq download haproxy && dpkg-deb -x haproxy_*.deb .)
  } > /dev/null 2>&1 || true
}
