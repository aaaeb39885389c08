"""The protocol of worker.mjs, for Stripe's Python SDK."""

import json
import os
import sys

import stripe

attempts = 0


def audit(event, args):
    global attempts
    if event == "socket.getaddrinfo" and args[0] != "127.0.0.1":
        raise RuntimeError(f"the SDK tried to bypass the gateway: {args[0]}")
    if event == "http.client.send" and args[1].startswith((b"GET /", b"POST /")):
        attempts += 1


sys.addaudithook(audit)

api_key = "test-key"
client = stripe.StripeClient(api_key, base_addresses={"api": os.environ["FENCELINE_GATEWAY_URL"]})


def charge(order, metadata):
    """The SDK adds a random key. The profile derives the real one from the metadata."""
    return client.v1.charges.create({"amount": 500, "currency": "eur", "description": order, "metadata": metadata}).id


operations = {
    "create": lambda order: charge(order, {"order_id": order}),
    "createWithoutKey": lambda order: charge(order, {}),
    "list": lambda _: [item.id for item in client.v1.charges.list().auto_paging_iter()],
}

print("{}", flush=True)
for line in sys.stdin:
    call = json.loads(line)
    attempts = 0
    try:
        result = {"value": operations[call["operation"]](call["order"])}
    except stripe.StripeError as error:
        code = error.error.code if error.error else None
        result = {"error": {"type": type(error).__name__, "message": str(error), "status": error.http_status, "code": code}}
    print(json.dumps({**result, "attempts": attempts}), flush=True)
