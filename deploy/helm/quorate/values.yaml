# The steps are in docs/operating/kubernetes.md. The objects are named after the release, here NAME.

# Required: the image that you built from deploy/Containerfile, with its tag.
image: ""
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# Required: the text of cluster.json (--set-file cluster=FILE). The chart takes the members and their ports from it.
cluster: ""
# The id of the one replica to run, with its files in the Secret NAME. Without it and without `join`, the chart runs the
# whole cluster, with the files of replica N in the Secret NAME-N.
replica: null
# Instead of `replica`, for one that is not in cluster.json: the text of its join.json (--set-file join=FILE).
join: ""

# Required: a time in UTC like 2030-01-31T12:00:00Z, at most a day ahead. Until then, a replica with an empty volume
# starts as one that has never voted. Afterwards it starts as one that has lost its disk, so that it cannot vote twice.
firstStartUntil: ""
# The cluster begins with a snapshot: the first start waits until you have copied it into the volume.
fromSnapshot: false

# Additional environment variables of the replicas, for example QUORATE_REQUEST_TIMEOUT_MS: 5000
# (docs/reference/configuration.md).
env: {}
# A Secret of type kubernetes.io/tls, for clients that connect with wss.
tlsSecret: ""

# The replica sizes its heap from the memory limit.
resources:
  requests: { cpu: 500m, memory: 1Gi }
  limits: { memory: 1Gi }

storage:
  size: 10Gi
  # Empty means the default class.
  className: ""

# How long a replica may take to open its data, or to verify the snapshot that it begins with. Fetching a state has no
# limit.
startSecondsMax: 86400

# For one replica: the Service NAME-public, through which other parties and clients reach its two ports.
service:
  type: LoadBalancer
  annotations: {}
  # With the type NodePort, the nodes open the ports in cluster.json, which Kubernetes by default allows only from 30000
  # to 32767. If a router forwards those ports, name its targets here, as in { client: 30000, peer: 30001 }.
  nodePorts: {}
  # "Local" keeps the callers' addresses, by which the replica limits connections fairly.
  externalTrafficPolicy: Local
  loadBalancerSourceRanges: []

disruptionBudget:
  # At most f, so it becomes 0 if f is 0. With 0, a node is not drained until you delete the pod yourself.
  maxUnavailable: 1
# Lets helm upgrade restart a whole cluster although one of its replicas is not ready. A number allows that for one
# revision of the release, which the refusal names; true turns the check off until you set false.
upgradeWhileDown: false

monitoring:
  # A Secret whose key "token" opens /status and /metrics to other pods.
  tokenSecret: ""
  serviceMonitor:
    # Needs tokenSecret, and the Prometheus operator.
    enabled: false
    interval: 30s
    labels: {}

backup:
  # Needs the Secret NAME-backup, with cluster.json and the client.key of a client that may read everything.
  enabled: false
  schedule: "0 3 * * *"
  # Number of verified backups to keep.
  keep: 14
  secondsMax: 21600
  # Without a claim of your own, the chart creates NAME-backup, which helm uninstall keeps.
  existingClaim: ""
  storage:
    size: 50Gi
    className: ""
  resources:
    requests: { cpu: 100m, memory: 512Mi }

# Omits runAsUser, runAsGroup and fsGroup, for a platform that assigns a user id and an fsGroup to each pod, such as
# OpenShift.
platformAssignsIds: false
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: { drop: [ALL] }

podAnnotations: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []
# Without this value, the replicas prefer different nodes.
affinity: {}
topologySpreadConstraints: []
