# Runs before each start of a pod, and fills an empty volume from the replica's Secret. The keys must be on the volume,
# because the replica changes and erases them, and so must cluster.json, because kv writes next to it.
set -eu
umask 077
home=$(dirname "$QUORATE_KEY_FILE")
secret=$SECRETS/$QUORATE_REPLICA

fail() {
  echo "$1" >&2
  exit 2
}

copy() {
  target=$1
  shift
  for name; do
    [ ! -e "$secret/$name" ] || cat "$secret/$name" >"$target/$name"
  done
}

is_of_this_cluster() {
  grep -qi "\"clusterId\" *: *\"$CLUSTER_ID\"" "$1/cluster.json"
}

if [ ! -d "$home" ]; then
  for name in cluster.json replica.key ${QUORATE_JOIN:+join.json}; do
    [ -s "$secret/$name" ] || fail "the volume is empty, and the Secret of replica $QUORATE_REPLICA has no $name; create it"
  done
  is_of_this_cluster "$secret" || fail "the Secret of replica $QUORATE_REPLICA has a cluster.json that differs from the chart value cluster"
  mkdir -p "$home.new/data"
  copy "$home.new" cluster.json cluster.json.views charter.json join.json replica.key replica.key.rotated
  # founding.json says that the replica has never voted. On a volume that replaces a lost one, that would let it vote
  # twice.
  until=$(date -d "$FIRST_START_UNTIL" +%s) || fail "firstStartUntil is not a time; write it like 2030-01-31T12:00:00Z"
  if [ "$(date +%s)" -lt "$until" ]; then
    [ -s "$secret/founding.json" ] || fail "the Secret of replica $QUORATE_REPLICA has no founding.json; add it, or if the replica has run before, set firstStartUntil to a past time"
    copy "$home.new/data" founding.json upgrades.json
    if [ "$FROM_SNAPSHOT" = true ]; then
      echo "waiting for the snapshot in $(dirname "$home")/snapshot"
      until [ -e "$home.new/data/snapshot" ] || mv "$(dirname "$home")/snapshot" "$home.new/data" 2>/dev/null; do sleep 1; done
    fi
  else
    # An interrupted run may have left them.
    rm -f "$home.new/data/founding.json" "$home.new/data/upgrades.json"
    echo "firstStartUntil has passed, so replica $QUORATE_REPLICA starts in recovery, as after a disk loss"
  fi
  sync -f "$home.new"
  mv "$home.new" "$home"
  sync -f "$home"
fi

is_of_this_cluster "$home" || fail "the volume has the data of another cluster; use another release name, or delete its claim"
copy "$home" cluster.json.addresses
# For fsGroup, Kubernetes may open every file of a volume to the group, and the replica refuses such a key.
# Only the owner may change a mode, so a key is replaced by a copy if the pod's user id has changed.
[ ! -O "$home" ] || chmod go= "$home"
for key in "$home"/replica.key*; do
  if [ ! -O "$key" ]; then
    rm -f "$home/key.new"
    cat "$key" >"$home/key.new"
    sync "$home/key.new"
    mv -f "$home/key.new" "$key"
  fi
  chmod go= "$key"
done
