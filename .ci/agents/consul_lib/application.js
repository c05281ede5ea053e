// An application with npm's `consul`. It registers with an HTTP check, prints the healthy
// instances, and deregisters at SIGTERM. Its only setting is CONSUL_HTTP_ADDR.
"use strict";

const { once } = require("node:events");
const http = require("node:http");
const Consul = require("consul");

async function main() {
  const [host, port] = process.env.CONSUL_HTTP_ADDR.split(":");
  const consul = new Consul({ host, port });
  const { Config, Member } = await consul.agent.self();
  const server = http.createServer((_, response) => response.end()).listen(0, Member.Addr);
  await once(server, "listening");

  const id = `node/${Config.NodeName}`;
  const check = { http: `http://${Member.Addr}:${server.address().port}/`, interval: "1s" };
  await consul.agent.service.register({ name: "Shop_API", id, port: server.address().port, check });
  process.on("SIGTERM", async () => {
    await consul.agent.service.deregister(id);
    process.exit();
  });

  const options = { service: "Shop_API", passing: true };
  consul.watch({ method: consul.health.service, options }).on("change", (found) => {
    console.log("sees", ...found.map((it) => it.Service.ID).sort());
  });
}

main();
