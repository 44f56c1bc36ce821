# A store whose master and three volume servers run in separate containers. For a new store,
# compose-server.yaml is simpler. To start this one, run:
#   docker compose -f tools/package/compose.yaml up -d --wait
name: larder

x-server: &server
  build:
    context: ../..
    dockerfile: tools/package/Containerfile
  restart: unless-stopped
  stop_grace_period: 30s
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  master:
    <<: *server
    # The host cannot reach the volume servers, so the master relays objects instead of redirecting.
    command: >-
      larder-master --db index --listen 0.0.0.0 --s3 9000 --relay
      --volumes volume1:3001,volume2:3001,volume3:3001
    # The store has no credentials, so its ports are published only on loopback.
    ports: ["127.0.0.1:3000:3000", "127.0.0.1:9000:9000"]
    volumes: ["index:/var/lib/larder"]
    depends_on: [volume1, volume2, volume3]
    healthcheck:
      test: [CMD, larder, status]
      interval: 5s
      start_period: 30s
  volume1:
    <<: *server
    command: larder-volume --dir volume --listen 0.0.0.0 --base volume1:3001 --master master:3000
    volumes: ["volume1:/var/lib/larder"]
  volume2:
    <<: *server
    command: larder-volume --dir volume --listen 0.0.0.0 --base volume2:3001 --master master:3000
    volumes: ["volume2:/var/lib/larder"]
  volume3:
    <<: *server
    command: larder-volume --dir volume --listen 0.0.0.0 --base volume3:3001 --master master:3000
    volumes: ["volume3:/var/lib/larder"]

volumes:
  index:
  volume1:
  volume2:
  volume3:
