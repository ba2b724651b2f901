# A first cluster: four replicas on one machine, with all keys in one volume (docs/operating/containers.md).
#
#   docker compose -f deploy/compose.yaml up --wait
name: quorate

x-container: &container
  image: ${IMAGE:-quorate}
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 30s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  tmpfs: [/tmp]
  volumes: ["data:/var/lib/quorate"]

x-replica: &replica
  <<: *container
  network_mode: service:cluster
  # Ends the replicas with that container. After its restart, they would otherwise stay in a network without ports.
  pid: service:cluster
  depends_on:
    cluster: { condition: service_healthy, restart: true }
  mem_limit: 1g
  # Compose does not restart unhealthy containers, so this check can require a quorum, and `up --wait` waits for one.
  healthcheck:
    test: [CMD, kv-server, health, --ready]
    interval: 10s
    timeout: 10s
    start_period: 1h

x-environment: &environment
  KV_CLUSTER: /var/lib/quorate/cluster/cluster.json
  QUORATE_LISTEN_ADMIN_HOST: 127.0.0.1

services:
  # Creates the cluster unless the volume has one, and holds the network that the replicas share. So the address
  # 127.0.0.1 in cluster.json is right both in the containers and on this machine.
  cluster:
    <<: *container
    build: { context: .., dockerfile: deploy/Containerfile }
    init: true
    command:
      - sh
      - -ec
      - |
        test -e cluster/cluster.json || kv init --dir cluster --replicas 4
        # At a shutdown, Docker stops all containers at once. Exit last, so that the replicas can stop cleanly.
        trap 'while kill -0 -1 2>/dev/null; do sleep 0.2; done; exit 0' TERM
        while true; do sleep 1; done
    environment: *environment
    healthcheck:
      test: [CMD, test, -e, cluster/cluster.json]
      interval: 2s
      start_period: 1m
    ports:
      - 127.0.0.1:7000:7000
      - 127.0.0.1:7010:7010
      - 127.0.0.1:7020:7020
      - 127.0.0.1:7030:7030

  replica-0:
    <<: *replica
    environment: { <<: *environment, QUORATE_CONFIG: cluster/replica-0/node.yaml }
  replica-1:
    <<: *replica
    environment: { <<: *environment, QUORATE_CONFIG: cluster/replica-1/node.yaml }
  replica-2:
    <<: *replica
    environment: { <<: *environment, QUORATE_CONFIG: cluster/replica-2/node.yaml }
  replica-3:
    <<: *replica
    environment: { <<: *environment, QUORATE_CONFIG: cluster/replica-3/node.yaml }

volumes:
  data:
