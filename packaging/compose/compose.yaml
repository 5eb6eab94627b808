# Three nodes on PostgreSQL, on one machine. Build the image (packaging/container), then:
#
#   mkdir -m 700 secrets
#   openssl rand -hex 32 >secrets/key && chmod 640 secrets/key
#   sudo chgrp 10001 secrets/key
#   echo "POSTGRES_PASSWORD=$(openssl rand -hex 16)" >.env
#   docker compose up
#
# Compose keeps the key's group and mode, and the nodes run in group 10001. With rootless Podman,
# write `podman unshare` in place of `sudo`.
#
# Clients in this network connect to node:7100. The database has no standby, so their sessions have
# to be `durable`, not `replicated`: see docs/operating/POSTGRESQL.md.
services:
  db:
    image: postgres:17
    environment:
      POSTGRES_USER: aloft
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:?write it into .env}
    volumes:
      - db:/var/lib/postgresql/data
    restart: unless-stopped
  node:
    image: aloft
    entrypoint:
      - aloft-node
      - run
      - --store=postgresql://aloft@db/aloft
      - --key-file=/run/secrets/key
      - --listen=0.0.0.0:7000
      - --session-listen=0.0.0.0:7100
      - --metrics-listen=0.0.0.0:9464
      - --plaintext-off-loopback
    environment:
      PGPASSWORD: ${POSTGRES_PASSWORD}
    secrets: [key]
    depends_on: [db]
    deploy:
      replicas: 3
    restart: unless-stopped
secrets:
  key:
    file: secrets/key
volumes:
  db:
