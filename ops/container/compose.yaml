# Three nodes of one cluster on one host, with Docker or Podman. From the root of the checkout:
#   docker compose -f ops/container/compose.yaml up -d
#   docker compose -f ops/container/compose.yaml exec one nexus open    # prints a login link
#
# The first node creates the cluster, and writes an invite code for each of the others.
name: nexus

x-node: &node
  image: localhost/nexus
  pull_policy: never
  init: true
  restart: unless-stopped
  stop_grace_period: 30s
  cap_drop: [ALL]
  security_opt: [no-new-privileges]
  environment:
    # Not every network of containers carries multicast, so the nodes find each other by name.
    NEXUS_SEEDS: one,two,three
    # From the shell: a new code, for a node that has lost its volume. Members ignore it.
    NEXUS_JOIN:

services:
  one:
    <<: *node
    build:
      context: ../..
      dockerfile: ops/container/Containerfile
    command:
      - up
      - --name=one
      - --cluster=0.0.0.0:5689
      - --no-mdns
      - --invite-file=/invites/two
      - --invite-file=/invites/three
      - --http=0.0.0.0:${NEXUS_WEB_PORT:-5680}
    # The port is the same inside and outside, so that login links work on the host.
    ports: ["127.0.0.1:${NEXUS_WEB_PORT:-5680}:${NEXUS_WEB_PORT:-5680}"]
    volumes: ["one:/data", "invites:/invites"]

  two:
    <<: *node
    depends_on: [one]
    command: [up, --name=two, "--cluster=0.0.0.0:5689", --no-mdns, --join-file=/invites/two]
    volumes: ["two:/data", "invites:/invites:ro"]

  three:
    <<: *node
    depends_on: [one]
    command: [up, --name=three, "--cluster=0.0.0.0:5689", --no-mdns, --join-file=/invites/three]
    volumes: ["three:/data", "invites:/invites:ro"]

volumes:
  one:
  two:
  three:
  invites:
