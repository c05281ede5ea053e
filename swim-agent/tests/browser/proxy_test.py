"""Tests of the page in a real browser: behind nginx with TLS."""

from __future__ import annotations

import shutil
import signal
import socket
import subprocess
import unittest

from support import Agent, FakeAgent, PageTest, until

# A plain `proxy_pass` replaces `Host` and buffers responses.
NGINX = """
daemon off; master_process off; pid nginx.pid; events {}
http {
  log_format short '$request_uri $status'; access_log requests.log short;
  client_body_temp_path temp; proxy_temp_path temp;
  fastcgi_temp_path temp; scgi_temp_path temp; uwsgi_temp_path temp;
  server {
    listen 127.0.0.1:%d ssl; ssl_certificate proxy.pem; ssl_certificate_key proxy.key;
    location /swim/ { proxy_pass http://%s/; }
  }
}
"""
CERTIFICATE = """openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=proxy
    -addext subjectAltName=DNS:localhost -keyout proxy.key -out proxy.pem"""


@unittest.skipUnless(shutil.which("nginx") and shutil.which("openssl"), "needs nginx and openssl")
class Proxy(PageTest):
    def start_proxy(self, agent: Agent) -> str:
        """Returns the URL of the agent's page, which has a host name and a prefix."""
        folder = self.lab.folder
        subprocess.run(CERTIFICATE.split(), cwd=folder, check=True, capture_output=True)
        with socket.create_server(("127.0.0.1", 0)) as free:
            port = free.getsockname()[1]
        (folder / "nginx.conf").write_text(NGINX % (port, agent.http))
        self.lab.start("nginx", ["nginx", "-p", str(folder), "-c", "nginx.conf", "-e", "stderr"])
        url = f"https://localhost:{port}/swim/"
        self.lab.swim("ready", "--wait=60s", "--http-addr", url, "--ca-file=proxy.pem")
        return url

    def test_tls_proxy_serves_only_the_own_page(self) -> None:
        self.expected_lines = [r"status of 40[13]"]
        full, read = (self.lab.secret_file(it, it) for it in ("full", "read"))
        a = self.agent("a", f"--http-token-file={full}", f"--http-read-token-file={read}")
        url = self.start_proxy(a)
        self.driver.get(url)
        self.enter_token("read")
        b = self.agent("b", "--join", a.bind)
        self.until_rows("a:alive", "b:alive")
        b.swim("event", "first-deploy")
        until("the proxy passes an event on", lambda: "first-deploy" in self.text("#events"))

        read.write_text("next")
        a.process.send(signal.SIGHUP)
        self.until_token_dialog("rejected")
        b.swim("event", "second-deploy")
        self.enter_token("next")
        until("the missed event is shown", lambda: "second-deploy" in self.text("#events"))
        self.until_headline("ok", "All 2 members alive")
        self.picture("proxy")

        # Metrics need no token, so only the origin can be the reason for a refusal.
        self.agents.append(FakeAgent("", {"/foreign": {}, "/favicon.ico": {}}))
        self.driver.get(f"{self.agents[-1].url}foreign")
        self.js("fetch(arguments[0], {mode: 'no-cors'}).catch(() => {})", f"{url}metrics")
        requests = self.lab.folder / "requests.log"
        until("a foreign page is refused", lambda: "/swim/metrics 403" in requests.read_text())


if __name__ == "__main__":
    unittest.main(verbosity=2)
