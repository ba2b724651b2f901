# Starts node with a heap that fits the memory. The build puts these lines at the head of kv-server, where sh runs them
# and node skips them. `exec` puts node in the place of this shell: same process id, same streams, and signals and exit
# code are node's.
#
# The memory is that of the machine, or the lowest limit of the control groups (versions 1 and 2) around this process.
# QUORATE_REPLICAS_HERE says how many replicas share it. QUORATE_MEMORY_MIB sets this replica's part, and
# QUORATE_HEAP_MIB its heap.
memory=$(($(sed -n 's/^MemTotal: *\([0-9]*\) kB$/\1/p' /proc/meminfo 2>/dev/null || echo 0) / 1024))
[ "$memory" -gt 0 ] || memory=$(($(sysctl -n hw.memsize 2>/dev/null || echo 2147483648) / 1048576))

# Takes over the limit in a file, in bytes, if it is one and below what is known.
limited_by() {
  limit=max
  [ -r "$1" ] && read -r limit <"$1"
  case $limit in *[!0-9]* | '') return ;; esac
  limit=$((limit / 1048576))
  [ "$limit" -ge "$memory" ] || memory=$limit
}

if [ -r /proc/self/cgroup ]; then
  while IFS=: read -r _ controllers group; do
    while :; do
      case ,$controllers, in
        ,,)
          limited_by "/sys/fs/cgroup$group/memory.max"
          limited_by "/sys/fs/cgroup$group/memory.high"
          ;;
        *,memory,*) limited_by "/sys/fs/cgroup/memory$group/memory.limit_in_bytes" ;;
      esac
      [ -n "$group" ] || break
      group=${group%/*}
    done
  done </proc/self/cgroup
fi

# Checks a variable, and removes the CR and trailing spaces of a .env file from it, as platform/environment.ts does.
number() {
  value=${2%"${2##*[![:space:]]}"}
  [ "$value" = "$2" ] || export "$1=$value"
  case $value in *[!0-9]* | 0*)
    echo "kv-server: $1: \"$value\" is not a positive integer [CONFIG_INVALID]" >&2
    exit 2
    ;;
  esac
}
number QUORATE_HEAP_MIB "$QUORATE_HEAP_MIB"
number QUORATE_MEMORY_MIB "$QUORATE_MEMORY_MIB"
number QUORATE_REPLICAS_HERE "$QUORATE_REPLICAS_HERE"

share=${QUORATE_MEMORY_MIB:-$((memory / ${QUORATE_REPLICAS_HERE:-1}))}
[ "$share" -le "$memory" ] || share=$memory
# Outside the heap a replica needs some 256 MiB for caches, databases and messages, and more the more it serves.
heap=${QUORATE_HEAP_MIB:-$(((share - 256) * 3 / 4))}
[ "$heap" -ge 128 ] || heap=128
# Whoever gives node an option for it has chosen already.
case ${QUORATE_HEAP_MIB:+chosen}$NODE_OPTIONS in
  chosen*) ;;
  *max[-_]old[-_]space[-_]size* | *max[-_]heap[-_]size*) heap= ;;
esac

# The replica keeps the whole process within this. A heap that was chosen, or is at its minimum, may need more than the
# share.
if [ -z "$QUORATE_MEMORY_MIB" ] && { [ -n "$QUORATE_HEAP_MIB" ] || [ "${heap:-128}" = 128 ]; }; then share=$memory; fi
export QUORATE_MEMORY_MIB=$share
# For glibc's allocator, which keeps what a fetched state took for a while otherwise (about 100 MB of 200 MB of state).
export MALLOC_ARENA_MAX=2 MALLOC_MMAP_THRESHOLD_=327680 MALLOC_TRIM_THRESHOLD_=1048576
# Node.js raises the soft limit of open files to the hard one; root may raise that as well.
case $(ulimit -H -n) in '' | ?????* | unlimited) ;; *) ulimit -n 65536 2>/dev/null ;; esac
# V8 counts the buffers of requests and values as part of its heap. The heap of a replica with few keys is small, so
# 20 MiB of large values would start a full garbage collection. With --initial-old-space-size, V8 starts none before the
# heap and the buffers have 48 MiB. Under load, Node.js would let the young generation grow to 64 MiB, and keep as
# much in dead buffers.
young=--max-semi-space-size=16
case $NODE_OPTIONS in *semi[-_]space[-_]size*) young= ;; esac
# V8 aborts if it is given the sizes of the whole heap and of both generations.
whole=
case ${QUORATE_HEAP_MIB:+chosen}$NODE_OPTIONS in
  chosen*max[-_]heap[-_]size*) whole=--max-heap-size=0 ;;
  *max[-_]heap[-_]size*)
    case ${young:-young}$NODE_OPTIONS in young*max[-_]old[-_]space[-_]size*)
      echo "kv-server: NODE_OPTIONS: --max-heap-size cannot be combined with both --max-old-space-size and" \
        "--max-semi-space-size; remove one of them [CONFIG_INVALID]" >&2
      exit 2
      ;;
    esac
    young=
    ;;
esac
exec node $whole ${heap:+--max-old-space-size=$heap} $young --initial-old-space-size=48 "$0" "$@"
