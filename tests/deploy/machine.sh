#!/bin/sh
# Boots a copy of this machine, whose changes stay in memory, and runs /trial/run there as a service of systemd.
# $1 is an empty folder, and $2 the folder that becomes /trial. Run it in new mount and cgroup namespaces.
set -eu
if [ $$ != 1 ]; then
  mount -t tmpfs none "$1"
  mkdir "$1/groups" "$1/changes" "$1/work" "$1/copy"
  # systemd needs a cgroup of its own to manage.
  mount -t cgroup2 none "$1/groups"
  group=$(mktemp -d "$1/groups/machine-XXXXXX")
  trap 'find "$group" -depth -type d -exec rmdir {} +' EXIT
  sh -c 'echo $$ > "$0/cgroup.procs"; exec "$@"' "$group" \
    timeout -s KILL 1200 unshare --mount --pid --net --ipc --uts --cgroup --kill-child sh "$0" "$1" "$2"
  exit
fi
# The copy has none of this machine's own state, configuration or logins: whiteouts hide them
# without reading them.
for own in var/lib/bao-backup etc/bao-backup; do
  (umask 022 && mkdir -p "$1/changes/${own%/*}")
  mknod "$1/changes/$own" c 0 0
done
mount -t overlay overlay -o "lowerdir=/,upperdir=$1/changes,workdir=$1/work" "$1/copy"
cd "$1/copy"
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 none sys/fs/cgroup
for folder in dev run tmp var/tmp root home; do mount -t tmpfs none $folder; done
cp -a /dev/null /dev/zero /dev/full /dev/random /dev/urandom /dev/tty dev
mkdir dev/pts dev/shm trial old units
mount -t devpts -o newinstance devpts dev/pts
ln -s pts/ptmx dev/ptmx
ln -s /proc/self/fd dev/fd
mount --bind "$2" trial
# None of this machine's own services starts.
rm -rf etc/systemd/system/* etc/fstab
for unit in lib/systemd/system/*; do
  case $unit in */systemd-journald.s* | */exit.target | */systemd-exit.service | *.slice) ;; *) rm -rf "$unit" ;; esac
done
for target in sysinit basic network-online multi-user shutdown umount final; do
  printf '[Unit]\nDefaultDependencies=no\n' > lib/systemd/system/$target.target
done
cat > lib/systemd/system/trial.service <<END
[Unit]
Wants=systemd-journald.service
After=systemd-journald.service
SuccessAction=exit-force
FailureAction=exit-force
[Service]
Type=oneshot
ExecStart=/bin/bash -e /trial/run
StandardOutput=append:/trial/log
END
# A process inside a chroot cannot create a user namespace.
pivot_root . old
umount -l /old
exec env -i container=test SYSTEMD_GENERATOR_PATH=/units /lib/systemd/systemd --unit=trial.service
