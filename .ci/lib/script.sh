# The start of a shell script in .ci: it changes to the root of the checkout, and sets the paths.
cd "$(dirname "${BASH_SOURCE[0]}")/../.." || exit
target=${CARGO_TARGET_DIR:-target}
[[ $target == /* ]] || target=$PWD/$target
debian=$target/tools/debian
export PATH="$target/tools/clients/conda/bin:$debian/usr/sbin:$PATH:/usr/sbin:/sbin:$debian/usr/bin"
export PYTHONPATH=$PWD/.ci:$PWD/.ci/agents:$PWD/.ci/release:$PWD/tools PYTHONDONTWRITEBYTECODE=1

has() {
  local program
  for program; do
    case $program in
    selenium) /usr/bin/python3 -c 'import selenium' 2> /dev/null ;;
    chromium | chromedriver) [ -x "/usr/bin/$program" ] ;;
    # Debian's Prometheus lacks consul_sd_configs.
    prometheus) command -v prometheus | grep -qvx /usr/bin/prometheus ;;
    *) command -v "$program" > /dev/null ;;
    esac || return
  done
}

# Says what a check leaves out. Fails with SWIM_REQUIRE=1.
skipped() {
  echo "SKIPPED: $1"
  [ "${SWIM_REQUIRE-}" != 1 ]
}

skip() { skipped "$1"; exit; }
fail() { echo "error: $1" >&2 && exit 1; }

# Fails for a missing or empty file or folder, because a search that finds nothing there would pass.
require() {
  local path
  for path; do
    [ -n "$(find "$path" -type f -size +0 -print -quit)" ] || fail "$0 reads $path, which is gone"
  done
}

# install_tools NAME conda|pip|npm PACKAGE...: installs the packages below target/tools/NAME unless
# they are there, and puts them on the search paths. For pip, list the dependencies too.
install_tools() {
  local folder=$target/tools/$1/$2 wanted
  wanted="$(python3 --version) $*"
  if [ "$(cat "$folder/installed" 2> /dev/null)" != "$wanted" ]; then
    rm -rf "$folder"
    case $2 in
    conda) micromamba create -qy -p "$folder" -c conda-forge "${@:3}" > /dev/null ;;
    npm) npm install --silent --no-audit --no-fund --ignore-scripts --prefix "$folder" "${@:3}" ;;
    pip) printf '%s\n' "${@:3}" | python3 -m pip install --quiet --disable-pip-version-check \
      --root-user-action ignore --no-deps --target "$folder" -r /dev/stdin ;;
    esac || return
    echo "$wanted" > "$folder/installed"
  fi
  PATH=$folder/bin:$PATH
  [ "$2" != pip ] || PYTHONPATH+=:$folder
  [ "$2" != npm ] || export NODE_PATH=$folder/node_modules
}

# Prints the path of `swim`, and builds it unless SWIM=FILE names one.
program_of_checkout() { python3 -c 'from lib import cargo; print(cargo.program_of_checkout())'; }

# Runs a command in a network namespace that has only loopback.
isolated() {
  local flags=(--net)
  # Root needs no user namespace, and could not enter the folders of other users there.
  unshare --net true 2> /dev/null || flags+=(--map-root-user)
  unshare "${flags[@]}" sh -c 'ip link set lo up && exec "$@"' sh "$@"
}
