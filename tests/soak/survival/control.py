"""Usage: control.py ADDRESSES TOKEN_FILE. The member of service.js, with librdkafka's defaults."""
import base64
import json
import signal
import sys
import time
from pathlib import Path

from confluent_kafka import Consumer


def load_token(_):
    token = Path(sys.argv[2]).read_text()
    claims = json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))
    # The binding throws on an expired token. Let the node refuse it.
    return token, max(claims["exp"], time.time() + 2)


stops = []
signal.signal(signal.SIGTERM, lambda *_: stops.append(True))
consumer = Consumer({
    "bootstrap.servers": sys.argv[1],
    "group.id": "librdkafka",
    "auto.offset.reset": "earliest",
    "security.protocol": "SASL_PLAINTEXT",
    "sasl.mechanism": "OAUTHBEARER",
    "oauth_cb": load_token,
})
consumer.subscribe(["input"])
while not stops:
    message = consumer.poll(0.2)
    if message is None:
        continue
    if message.error():
        print(message.error(), flush=True)
        continue
    number, handler_ms, _ = message.value().decode().split(" ")
    time.sleep(int(handler_ms) / 1000)
    print(f"done {number}", flush=True)
consumer.close()
