#!/usr/bin/env python3
"""An OAuth server whose refresh tokens work once, as those of subscriptions do.

  token_server.py FOLDER

writes an expired login for each agent (claude.json, codex.json) and certificate.pem into FOLDER,
and prints `listening on URL`. It then prints `issued TOKEN` or `reused TOKEN` for each refresh.
Claude Code's token URL is fixed, so this is also an HTTPS proxy, which answers all requests itself.
"""

import base64
import json
import os
import ssl
import subprocess
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

# Agents renew a token in its last 300 seconds, so the tokens rotate throughout a test.
LIFETIME = 315
SCOPES = ["user:inference", "user:profile"]
ACCOUNT = {
    "id": "shop",
    "workspace_backend_origin": "https://chatgpt.com",
    "account_routing_override": "NO_CONSTRAINT",
}
TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
LOCK = threading.Lock()
VALID = {"refresh-claude-0", "refresh-codex-0"}


def access_token(seconds):
    account = {"chatgpt_account_id": "shop", "chatgpt_user_id": "ann", "chatgpt_plan_type": "pro"}
    claims = {"exp": int(time.time()) + seconds, "https://api.openai.com/auth": account}
    encoded = base64.urlsafe_b64encode(json.dumps(claims).encode()).decode().rstrip("=")
    return f"e30.{encoded}.{'renewed' if seconds > 0 else 'expired'}"


def rotate(old):
    if old not in VALID:
        if old:
            print("reused", old, flush=True)
        return 400, {"error": "invalid_grant"}
    stem, number = old.rsplit("-", 1)
    new = f"{stem}-{int(number) + 1}"
    VALID.remove(old)
    VALID.add(new)
    print("issued", new, flush=True)
    tokens = {"access_token": access_token(LIFETIME), "refresh_token": new}
    return 200, dict(tokens, expires_in=LIFETIME, scope=" ".join(SCOPES))


class Handler(BaseHTTPRequestHandler):
    def log_message(self, *_):
        """Requests are not logged."""

    def do_CONNECT(self):
        self.send_response(200)
        self.end_headers()
        try:
            with TLS.wrap_socket(self.connection, server_side=True) as tunnel:
                Handler(tunnel, self.client_address, self.server)
        except OSError:
            pass  # The client does not trust the certificate.

    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length") or 0))
        status, value = 404, {}
        if self.path.endswith("/token"):
            with LOCK:
                status, value = rotate(json.loads(body)["refresh_token"])
        elif self.path.endswith("/accounts/check"):
            status, value = 200, {"accounts": [ACCOUNT]}
        body = json.dumps(value).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_POST


def main():
    os.chdir(sys.argv[1])
    create = (
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -keyout key.pem "
        "-out certificate.pem -subj /CN=test "
        "-addext subjectAltName=DNS:platform.claude.com,DNS:api.anthropic.com"
    )
    subprocess.run(create.split(), check=True)
    TLS.load_cert_chain("certificate.pem", "key.pem")
    old = access_token(-60)
    claude = {"accessToken": old, "refreshToken": "refresh-claude-0", "expiresAt": 1000}
    codex = {"id_token": old, "access_token": old, "refresh_token": "refresh-codex-0"}
    logins = {
        "claude": {"claudeAiOauth": dict(claude, scopes=SCOPES, subscriptionType="max")},
        "codex": {"tokens": dict(codex, account_id="shop"), "last_refresh": "2026-01-01T00:00:00Z"},
    }
    for agent, login in logins.items():
        with open(agent + ".json", "w", encoding="utf-8") as file:
            json.dump(login, file)
    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    print(f"listening on http://127.0.0.1:{server.server_port}", flush=True)
    threading.Timer(1800, server.shutdown).start()
    server.serve_forever()


if __name__ == "__main__":
    main()
