#!/bin/sh
# Runs a command in a view of this machine whose changes stay in memory. Run it in a new mount namespace.
# Usage: sandbox.sh EMPTY_FOLDER [SHARED_FOLDER...] -- COMMAND...
set -eu
# Paths in the scratch folder are relative, because a later mount may cover it.
bind() { mount --no-canonicalize --bind "$1" "$2"; }
start=$PWD
mount -t tmpfs none "$1"
cd "$1"
shift

# The kubelet and the bridge plugin set these for the whole machine, and no test needs them. They write to copies.
for setting in kernel/panic kernel/panic_on_oops kernel/keys/root_maxkeys kernel/keys/root_maxbytes \
  vm/overcommit_memory vm/panic_on_oom net/ipv4/ip_forward; do
  if [ -e "/proc/sys/$setting" ]; then
    cat "/proc/sys/$setting" > "${setting##*/}"
    bind "./${setting##*/}" "/proc/sys/$setting"
  fi
done

# A shared folder may lie in one of the system folders, so it is set aside while they are covered.
shared_count=0
for folder; do
  [ "$folder" != -- ] || break
  shared_count=$((shared_count + 1))
  mkdir "shared$shared_count"
  bind "$folder" "./shared$shared_count"
done

# The kubelet, containerd, the network plugins and buildah have fixed paths in these.
for folder in /etc /run /var/lib /var/log; do
  mkdir -p "changes$folder" "work$folder"
  mount -t overlay overlay -o "lowerdir=$folder,upperdir=changes$folder,workdir=work$folder" "$folder"
done

for number in $(seq "$shared_count"); do
  bind "./shared$number" "$1"
  shift
done
shift
cd "$start"
exec "$@"
