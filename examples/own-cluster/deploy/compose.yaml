# A certificate names one node, so each node is a service of its own: replicas would share their mounts.

x-node: &node
  image: office:1
  environment:
    REGATTA_IDENTITY: /identity
    REGATTA_SEEDS: office:4370
    REGATTA_EXPECT_NODES: ${NODES:-3}
  # All nodes have this name, also before they are healthy. None may wait for another with `depends_on`.
  networks: { default: { aliases: [office] } }
  # A key that all users can read is refused, so the node reads its key through the group.
  group_add: ["${KEY_GROUP:?set it to the group of certs/nodes}"]
  # More than the 25 s to leave and the 5 s for the other processes.
  stop_grace_period: 40s
  # The first process of a container ignores signals that it does not handle, as `buy` does with Ctrl-C.
  init: true
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]

# Folders are mounted, not files, because a renewal replaces the files.
services:
  office-0:
    <<: *node
    volumes: [./certs/nodes/office-0:/identity:ro, ledger:/data]
  office-1:
    <<: *node
    volumes: [./certs/nodes/office-1:/identity:ro]
  office-2:
    <<: *node
    volumes: [./certs/nodes/office-2:/identity:ro]

  # These start only when they are named.
  office-3:
    <<: *node
    volumes: [./certs/nodes/office-3:/identity:ro]
    profiles: [more]
  office-4:
    <<: *node
    volumes: [./certs/nodes/office-4:/identity:ro]
    profiles: [more]

volumes:
  ledger:
