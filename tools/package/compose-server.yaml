# A store in one container, with credentials and TLS; see larder-containers(7), 'Run the image'.
# It generates the access key `admin`. `docker compose down --volumes` destroys its data. To start it, run:
#   docker compose -f tools/package/compose-server.yaml up -d --wait
name: larder-server

services:
  larder:
    build:
      context: ../..
      dockerfile: tools/package/Containerfile
    restart: unless-stopped
    stop_grace_period: 30s
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    hostname: larder
    ports: ["127.0.0.1:3000:3000", "127.0.0.1:9000:9000", "127.0.0.1:3080:3080"]
    volumes: ["data:/var/lib/larder"]
    healthcheck:
      test: [CMD, larder, status]
      interval: 10s
      start_period: 30s

volumes:
  data:
