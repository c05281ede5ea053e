# Three agents on a private network, to try swim.
#   docker compose -f deploy/compose.yaml up --build --detach --wait
#   docker compose -f deploy/compose.yaml exec a swim members
#   docker compose -f deploy/compose.yaml kill c        # a crash, which `swim members` then shows
#   docker compose -f deploy/compose.yaml down --volumes
name: swim

x-agent: &agent
  build: {context: .., dockerfile: deploy/Containerfile}
  # Only these containers and their host reach the network. Use a key before you publish a port.
  environment: {SWIM_ALLOW_PLAINTEXT: "true"}
  # After the leave, a begun command of an event handler may take 30 s.
  stop_grace_period: 40s
  read_only: true
  cap_drop: [ALL]

services:
  a:
    <<: *agent
    command: [agent, --name=a, --join=b:7946, --join=c:7946]
    volumes: ["data-a:/var/lib/swim"]
  b:
    <<: *agent
    command: [agent, --name=b, --join=a:7946, --join=c:7946]
    volumes: ["data-b:/var/lib/swim"]
  c:
    <<: *agent
    command: [agent, --name=c, --join=a:7946, --join=b:7946]
    volumes: ["data-c:/var/lib/swim"]

volumes: {data-a: {}, data-b: {}, data-c: {}}
