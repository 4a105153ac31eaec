# Three nodes and a load balancer on one machine: docker compose --file docs/deployment/compose.yml up
name: polaris

# With the name of an image, Compose would first look for that in a registry.
x-node: &node
  build: ../..
  # Also after a reboot, at which a node ends without an error.
  restart: unless-stopped
  # Tasks stop at their next point, and their progress is committed.
  stop_grace_period: 30s

x-environment: &environment
  POLARIS_PEERS: n1=n1:7070,n2=n2:7070,n3=n3:7070
  # Any container of this network, and any account of this machine, can run programs.
  POLARIS_INSECURE: "true"
  # A web page could otherwise read the published port, by pointing its own domain at 127.0.0.1.
  POLARIS_CHECK_HOST: "true"
  # Add any other name by which clients reach the nodes.
  POLARIS_ALLOWED_HOSTS: balancer

services:
  n1:
    <<: *node
    environment: { <<: *environment, POLARIS_ID: n1, POLARIS_ADVERTISE: "n1:7070" }
    volumes: ["n1:/data"]
  n2:
    <<: *node
    environment: { <<: *environment, POLARIS_ID: n2, POLARIS_ADVERTISE: "n2:7070" }
    volumes: ["n2:/data"]
  n3:
    <<: *node
    environment: { <<: *environment, POLARIS_ID: n3, POLARIS_ADVERTISE: "n3:7070" }
    volumes: ["n3:/data"]

  balancer:
    image: haproxy:2.8
    restart: unless-stopped
    depends_on: [n1, n2, n3]
    ports: ["127.0.0.1:7070:80"]
    # The file names the machines of the guide: here they are the nodes above, whose addresses change when they restart.
    entrypoint: ["sh", "-c"]
    command:
      - |
        set -e
        resolved='resolvers engine init-addr none resolve-prefer ipv4 resolve-opts allow-dup-ip'
        sed -E "s/10\.0\.0\.([123]:7070)/n\1 $$resolved/" /haproxy.cfg > /tmp/haproxy.cfg
        printf 'resolvers engine\n    parse-resolv-conf\n' >> /tmp/haproxy.cfg
        exec haproxy -W -db -f /tmp/haproxy.cfg
    volumes: ["./haproxy.cfg:/haproxy.cfg:ro"]

volumes: { n1, n2, n3 }
