# For scripts that need HAProxy or other servers, which `source` it after they have set $target.
debian=$target/tools/debian
export PATH="$debian/usr/sbin:$PATH:/usr/sbin"

has() { for program in "$@"; do command -v "$program" > /dev/null || return; done; }

# Unpacks these packages of Debian and installs their libraries, if this machine permits it. An
# installation would start the servers.
unpack_servers() {
  [ "$(id -u)" -eq 0 ] && has apt-get || return 0
  export DEBIAN_FRONTEND=noninteractive
  mkdir -p "$debian"
  {
    apt-get -qq update
    libraries=$(apt-cache depends "$@" | awk '$1 == "Depends:" && $2 ~ /^lib|-libs$/ { print $2 }')
    apt-get -qq install -y --no-install-recommends $libraries
    for package in "$@"; do
      (cd "$debian" && apt-get -qq download "$package" && dpkg-deb -x "$package"_*.deb .)
    done
  } > /dev/null 2>&1 || true
}

# Unpacks HAProxy, and installs these packages.
install_haproxy_with() {
  [ "$(id -u)" -eq 0 ] && has apt-get || return 0
  unpack_servers haproxy
  apt-get -qq install -y --no-install-recommends "$@" > /dev/null 2>&1 || true
}
