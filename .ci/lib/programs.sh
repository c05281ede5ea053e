# Finds the programs of .ci/lib/install. Scripts `source` this in the root of the checkout.
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
debian=$target/tools/debian
conda=$target/tools/clients/conda
export PATH="$conda/bin:$debian/usr/sbin:$PATH:/usr/sbin:/sbin:$debian/usr/bin"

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
