#!/usr/bin/env bash
# Makes the packages for hosts: a .deb, and a tarball of the same files for other distributions.
#
#   deploy/package.sh [--binary FILE] [--version VERSION] [--to FOLDER] [--fast]
#
#   --binary FILE      the program, built from this checkout; without it cargo builds one with the profile `dist`
#   --version VERSION  of the packages; without it that of the program
#   --to FOLDER        where the packages go: target/package
#   --fast             hardly compress: for tests
#
# The same checkout and the same program give the same packages, byte for byte. SOURCE_DATE_EPOCH is the time that their files carry; without
# it that is the time of the last commit. DEBFULLNAME and DEBEMAIL name the maintainer of the .deb.
set -euo pipefail
umask 022
export LC_ALL=C
here=$(cd "$(dirname "$0")" && pwd)

fail() {
    echo "package.sh: $*" >&2
    exit 1
}

binary='' version='' to=$here/../target/package compression=9 deb_compression=(-Zxz)
while [ $# -gt 0 ]; do
    case $1 in
    --binary | --version | --to)
        [ -n "${2:-}" ] || fail "$1 needs a value"
        declare "${1#--}=$2"
        shift
        ;;
    --fast) compression=1 deb_compression=(-Zgzip -z1) ;;
    *) fail "unknown argument $1; its first lines say what it takes" ;;
    esac
    shift
done
for tool in strip readelf dpkg-deb; do
    command -v "$tool" >/dev/null || fail "$tool is missing: install binutils and dpkg"
done

if [ -z "$binary" ]; then
    (cd "$here/.." && cargo build --profile dist --locked -p belfry-cli)
    binary=$here/../target/dist/belfry
fi
[ -x "$binary" ] || fail "there is no program $binary"
: "${SOURCE_DATE_EPOCH:=$(git -C "$here" log -1 --format=%ct)}"
export SOURCE_DATE_EPOCH

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
tree=$work/tree # what the packages install
put() { install -D -m "$1" "$2" "$tree/$3"; }

# The program, and what it says about itself.
mkdir -p "$tree/usr/bin"
strip -o "$tree/usr/bin/belfry" "$binary"
chmod 755 "$tree/usr/bin/belfry"
belfry() { env -i "$tree/usr/bin/belfry" "$@"; }
: "${version:=$(belfry version | cut -d' ' -f2)}"
mkdir -p "$tree"/usr/share/{bash-completion/completions,zsh/site-functions,fish/vendor_completions.d,man/man1}
belfry completion bash >"$tree/usr/share/bash-completion/completions/belfry"
belfry completion zsh >"$tree/usr/share/zsh/site-functions/_belfry"
belfry completion fish >"$tree/usr/share/fish/vendor_completions.d/belfry.fish"
belfry manual "$tree/usr/share/man/man1"
gzip -9n "$tree"/usr/share/man/man1/*

# The services.
for unit in belfry-{node,executor,cron,archive,backup}.service belfry-{archive,backup}.timer; do
    put 644 "$here/systemd/$unit" "usr/lib/systemd/system/$unit"
done
put 644 "$here/systemd/belfry.sysusers.conf" usr/lib/sysusers.d/belfry.conf
put 644 "$here/systemd/belfry.tmpfiles.conf" usr/lib/tmpfiles.d/belfry.conf
put 644 "$here/package/node.toml" etc/belfry/node.toml
put 644 "$here/package/executor.env" etc/belfry/executor.env
put 644 "$here/package/archive.env" etc/belfry/archive.env
put 644 "$here/package/needrestart.conf" etc/needrestart/conf.d/belfry.conf
put 755 "$here/package/backup.sh" usr/lib/belfry/backup
put 755 "$here/package/secure.sh" usr/lib/belfry/secure
put 755 "$here/package/subordinate-ids.sh" usr/lib/belfry/subordinate-ids

# The manual, for hosts that reach no other, and the licences of everything in the program.
for page in "$here"/../docs/{*.md,pictures/*.svg}; do
    put 644 "$page" "usr/share/doc/belfry/${page##*/docs/}"
done
put 644 "$here/../CHANGELOG.md" usr/share/doc/belfry/CHANGELOG.md
put 644 "$here/package/copyright" usr/share/doc/belfry/copyright
put 644 "$here/../LICENSE" usr/share/doc/belfry/LICENSE
"$here/package/licences.sh" | gzip -9n >"$tree/usr/share/doc/belfry/third-party-licences.gz"

same_time() { find "$1" -exec touch -h -d "@$SOURCE_DATE_EPOCH" {} +; }
mkdir -p "$to"

# The tarball has one folder, named like itself.
name=belfry-$version-linux-$(uname -m)
cp -a "$tree" "$work/$name"
same_time "$work/$name"
tar -C "$work" --sort=name --owner=0 --group=0 --numeric-owner -cf - "$name" | gzip -n "-$compression" >"$to/$name.tar.gz"
echo "$to/$name.tar.gz"

# The .deb. Debian's zsh looks elsewhere for the completions of packages.
mv "$tree/usr/share/zsh/site-functions" "$tree/usr/share/zsh/vendor-completions"
put 644 "$here/package/lintian-overrides" usr/share/lintian/overrides/belfry
mkdir "$tree/DEBIAN"
install -m 755 "$here"/package/debian/{preinst,postinst,prerm,postrm} "$tree/DEBIAN"
(cd "$tree" && find etc -type f -printf '/%p\n' | sort) >"$tree/DEBIAN/conffiles"
(cd "$tree" && find usr -type f -print0 | sort -z | xargs -0 md5sum) >"$tree/DEBIAN/md5sums"

# The packages of the shared libraries that the program wants, and the oldest libc that will do.
libraries() {
    local library
    readelf -d "$tree/usr/bin/belfry" | sed -n 's/.*(NEEDED).*\[\(.*\)\]/\1/p' | while read -r library; do
        case $library in
        libc.so.* | libm.so.* | libdl.so.* | libpthread.so.* | librt.so.* | libutil.so.* | ld-linux*) echo "libc6 (>= $(oldest_libc))" ;;
        libgcc_s.so.1) echo libgcc-s1 ;;
        *) fail "no package is known for $library, which the program wants" ;;
        esac
    done | sort -u
}
oldest_libc() { readelf -V "$tree/usr/bin/belfry" | grep -o 'GLIBC_[0-9.]*' | cut -d_ -f2 | sort -uV | tail -1; }
depends=$(libraries)
depends=${depends//$'\n'/, }

architecture=$(dpkg --print-architecture)
cat >"$tree/DEBIAN/control" <<CONTROL
Package: belfry
Version: ${version/-/\~}
Architecture: $architecture
Maintainer: ${DEBFULLNAME:-Belfry} <${DEBEMAIL:-belfry@localhost}>
Installed-Size: $(du -k --apparent-size -s "$tree/usr" | cut -f1)
Depends: ${depends:+$depends, }systemd | systemd-standalone-sysusers, systemd | systemd-standalone-tmpfiles
Recommends: ca-certificates, systemd-timesyncd | time-daemon
Section: admin
Priority: optional
Description: distributed cron for jobs that must not run twice
 A small cluster of nodes replicates schedules and decides what is due.
 Executors begin each run at most once, and every instant of a schedule has a
 row that says what became of it and why.
 .
 This package has the program, which is node, executor and command line, and
 systemd units for a node, an executor, the host's crontabs, backups and the
 export of the history. None is started by itself.
CONTROL
same_time "$tree"
deb=belfry_${version}_$architecture.deb
# More threads would cut the data elsewhere, and the package would differ between machines.
DPKG_DEB_THREADS_MAX=1 dpkg-deb --root-owner-group "${deb_compression[@]}" --build "$tree" "$to/$deb" >/dev/null
echo "$to/$deb"
