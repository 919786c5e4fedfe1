# shellcheck shell=sh disable=SC2034 # the scripts that read this file use its variables
# The start of each script that takes `BINARY FOLDER`: the processor, the version, the date of the files, and a folder to work in.
umask 022

[ $# = 2 ] || {
    echo "usage: $0 BINARY FOLDER" >&2
    exit 2
}
binary=$(realpath -e "$1")
mkdir -p "$2"
dist=$(realpath "$2")
source=$(realpath "$(dirname "$0")/..")

case $(LC_ALL=C readelf --file-header "$binary") in
*X86-64*) processor=x86_64 architecture=amd64 ;;
*AArch64*) processor=aarch64 architecture=arm64 ;;
*) processor=$(uname -m) architecture= ;;
esac
export OBJCOPY=objcopy
if [ "$processor" != "$(uname -m)" ]; then
    # The program prints its own manual, so QEMU runs it, with the cross compiler's libraries.
    export OBJCOPY="$processor-linux-gnu-objcopy" QEMU_LD_PREFIX="/usr/$processor-linux-gnu"
fi

version=$("$binary" --version)
version=${version#quorate }

# With the date of the commit, the same binary gives the same package.
if [ -z "${SOURCE_DATE_EPOCH-}" ] && [ -e "$source/.git" ]; then
    SOURCE_DATE_EPOCH=$(git -C "$source" log -1 --format=%ct)
fi
export SOURCE_DATE_EPOCH="${SOURCE_DATE_EPOCH:-$(date +%s)}"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM
