#!/bin/sh
# quorate-backup FOLDER KEEP: saves a snapshot of the cluster in $KV_CLUSTER, verifies it, and keeps the newest KEEP
# good ones (docs/operating/backup.md). Nothing is deleted unless the new one is verified and on disk, and a damaged one
# does not count. A snapshot that no quorum has confirmed fails the run, and is kept outside the rotation.
#
# Exit codes: those of kv; 2 for invalid arguments; 1 if another run is active, an earlier backup is damaged, or
# the cluster has lost writes.
set -eu
umask 077
export LC_ALL=C
unset CDPATH

fail() {
  echo "quorate-backup: $2" >&2
  exit "$1"
}

# A closed pipe must not end the run before the rotation.
say() { (echo "$1") 2>/dev/null || true; }

[ $# = 2 ] || fail 2 "usage: KV_CLUSTER=cluster.json quorate-backup FOLDER KEEP"
keep=$2
case $keep in '' | *[!0-9]* | 0* | ???????*) fail 2 "KEEP must be a number from 1 to 999999, not \"$keep\"" ;; esac
[ -d "$1" ] || fail 2 "the directory $1 does not exist; create it, or mount its disk"
named=${KV_CLUSTER:-}
# As kv does, ignore the CR and trailing spaces of a .env file.
[ -e "$named" ] || named=${named%"${named##*[![:space:]]}"}
[ -r "$named" ] || fail 2 "KV_CLUSTER must name a cluster.json that this user can read"
# Without the zero bytes, this also reads UTF-16.
id=$(tr -d '\000\r\n' <"$named" | sed -n 's/^[^[]*"clusterId" *: *"\([0-9a-fA-F]\{16\}\).*/\1/p' | tr A-F a-f)
[ -n "$id" ] || fail 2 "$named is not a valid cluster.json"

# One directory per cluster, so that the backups of a restored cluster never rotate out those of the old one.
folder=$(cd -- "$1" && pwd)/$id
mkdir -p "$folder"
exec 9>"$folder/.lock"
flock -n 9 || fail 1 "another run is writing to $folder"
new=$folder/.new
rm -rf "$new"
mkdir "$new"
trap 'rm -rf "$new"' EXIT
trap 'exit 1' HUP INT TERM

# Work on a copy: kv stores new views next to the cluster file, which may be read-only. kv verifies the copied views.
copy=$new/cluster.json
cat "$named" >"$copy"
[ ! -e "$named.addresses" ] || cat "$named.addresses" >"$copy.addresses"
[ -e "$copy.addresses" ] || [ ! -e "$folder/cluster.json.addresses" ] || cp "$folder/cluster.json.addresses" "$new"
touch "$copy.views"
for views in "$folder/cluster.json.views" "$named.views" "$(readlink -f -- "$named").views"; do
  if [ -e "$views" ] && [ "$(wc -c <"$views")" -gt "$(wc -c <"$copy.views")" ]; then cat "$views" >"$copy.views"; fi
done
[ -s "$copy.views" ] || rm "$copy.views"
[ -n "${KV_IDENTITY+set}${KV_IDENTITY_DATA+set}" ] || { KV_IDENTITY=$(dirname -- "$named")/client.key && export KV_IDENTITY; }
export KV_CLUSTER="$copy"

name=$(date -u +%Y%m%dT%H%M%SZ).qsnap
code=0
kv snapshot save "$new/$name" >/dev/null || code=$?
# 2 may mean that the cluster file is damaged, so it must not replace the good one.
[ "$code" != 2 ] || exit 2
sync "$copy"*
mv "$copy"* "$folder"
KV_CLUSTER=$folder/cluster.json
[ "$code" = 0 ] || {
  # It may be the last provable state. Its name identifies that state, so no later run replaces it.
  for file in "$new/$name".*.unconfirmed; do
    [ -e "$file" ] || continue
    kept=$folder/${file#"$new/$name".}
    [ -e "$kept" ] || { sync "$file" && mv "$file" "$kept" && sync "$folder"; }
    fail "$code" "no backup was made; the unconfirmed snapshot was moved to $kept, and stays until you delete it"
  done
  exit "$code"
}
verified=$(kv snapshot verify "$new/$name" -o json)
revision=$(printf '%s\n' "$verified" | sed -n 's/.*"revision":"\([0-9]*\)".*/\1/p')
[ -n "$revision" ] || fail 1 "kv did not report the snapshot's revision"

cd "$new"
sha256sum "$name" >"$name.sha256"
sync "$name" "$name.sha256"
mv "$name.sha256" "$name" "$folder"
cd "$folder"
sync .
say "saved and verified $folder/$name"

# Only older backups hold lost writes. The note stays, because new writes soon raise the revision again.
last=$(cat .revision 2>/dev/null) || last=0
case $last in *[!0-9]*) fail 1 "$folder/.revision is damaged, so nothing is deleted; delete that file" ;; esac
if [ "$revision" -lt "${last:-0}" ]; then
  echo "the cluster went back from revision $last to $revision before $name" >>WRITES-LOST
  sync WRITES-LOST .
fi
echo "$revision" >"$new/revision"
sync "$new/revision"
mv "$new/revision" .revision
[ ! -e WRITES-LOST ] ||
  fail 1 "$(head -n 1 WRITES-LOST), so nothing is deleted; copy the earlier backups elsewhere, then delete $folder/WRITES-LOST"

# Backups from the future stay and do not count: this run's clock may be wrong, or theirs was.
good=1
damaged=
reached=
for old in $(printf '%s\n' ????????T??????Z.qsnap | grep -x '[0-9TZ]*\.qsnap' | sort -r); do
  [ -n "$reached" ] || { [ "$old" != "$name" ] || reached=yes; continue; }
  if [ "$good" -ge "$keep" ]; then
    rm -f "$old" "$old.sha256"
    say "deleted $folder/$old"
  elif sha256sum --check --status "$old.sha256" 2>/dev/null; then
    good=$((good + 1))
  else
    mv "$old" "$old.damaged"
    rm -f "$old.sha256"
    damaged="$damaged $old"
  fi
done
[ -z "$damaged" ] || fail 1 "these backups changed since they were verified, and were renamed to *.damaged:$damaged; check the disk of $folder"
