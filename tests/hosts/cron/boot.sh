#!/usr/bin/env bash
# Becomes process 1 of a host. host.py starts it in new namespaces for mounts, processes, the host name, IPC and control groups.
#
#   boot.sh ROOT NAME COMMAND...
#
# ROOT is an overlay of this machine's files, so all writes stay there. The host cannot set the clock or the kernel's settings.
set -euo pipefail
cd "$1"
echo "$2" >/proc/sys/kernel/hostname

mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=755 tmpfs run
mount -t tmpfs -o mode=1777 tmpfs tmp
mount -t tmpfs -o mode=755 tmpfs dev
cp -a /dev/{null,zero,full,random,urandom,tty,fd,stdin,stdout,stderr} dev
mkdir dev/pts dev/shm
mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
ln -s pts/ptmx dev/ptmx

pivot_root . mnt
umount --lazy /mnt
exec setpriv --bounding-set -sys_time,-sys_module,-sys_rawio,-wake_alarm,-audit_control,-audit_read env -i container=belfry-test "${@:3}"
