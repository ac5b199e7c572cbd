"""Writes orders with Confluent's serializers, or prints the last ones as its deserializers read them.

Usage: schemas.py write|evolve|read BROKER REGISTRY DIRECTORY
"""
import datetime, decimal, importlib, json, pathlib, subprocess, sys

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

step, broker, url, folder = sys.argv[1:5]
is_evolved = step != "write"
registry = SchemaRegistryClient({"url": url})
ID = 2**63 - 1


def context(topic):
    return SerializationContext(topic, MessageField.VALUE)


def avro_schema():
    fields = [{"name": "id", "type": "long"}, {"name": "customer", "type": "shop.Customer"},
              {"name": "total", "type": {"type": "bytes", "logicalType": "decimal", "precision": 30, "scale": 2}},
              {"name": "at", "type": {"type": "long", "logicalType": "timestamp-micros"}}]
    fields += [{"name": "note", "type": ["null", "string"], "default": None}] * is_evolved
    customer = {"type": "record", "name": "shop.Customer", "fields": [{"name": "city", "type": "string"}]}
    registry.register_schema("customer", Schema(json.dumps(customer), "AVRO"))
    order = json.dumps({"type": "record", "name": "Order", "fields": fields})
    return Schema(order, "AVRO", [SchemaReference("shop.Customer", "customer", 1)])


def json_schema():
    fields = {"id": {"type": "integer"}, "customer": {"$ref": "#/definitions/customer"}}
    fields.update({"note": {"type": "string"}} if is_evolved else {})
    order = {"title": "Order", "type": "object", "properties": fields, "additionalProperties": False}
    # Karapace 6.2 refuses references to other subjects for JSON Schema.
    return json.dumps({**order, "definitions": {"customer": {"type": "object", "properties": {"city": {"type": "string"}}}}})


def protobuf_class():
    head = 'syntax = "proto3"; package shop;'
    pathlib.Path(folder, "customer.proto").write_text(head + "message Customer { string city = 1; }")
    pathlib.Path(folder, "order.proto").write_text(
        head + 'import "customer.proto"; import "google/protobuf/timestamp.proto"; message Key { int32 id = 1; }'
        "message Order { int64 id = 1; Customer customer = 2; google.protobuf.Timestamp at = 3;"
        + "string note = 4;" * is_evolved + "}")
    command = [sys.executable, "-m", "grpc_tools.protoc", "-I.", "--python_out=.", "customer.proto", "order.proto"]
    subprocess.run(command, cwd=folder, check=True)
    sys.path.append(folder)
    return importlib.import_module("order_pb2").Order


Order = protobuf_class()
if step == "read":
    consumer = Consumer({"bootstrap.servers": broker, "group.id": "schemas"})
    for topic, deserialize in [("avro", AvroDeserializer(registry)), ("json", JSONDeserializer(None, schema_registry_client=registry)),
                               ("protobuf", ProtobufDeserializer(Order))]:
        consumer.assign([TopicPartition(topic, 0, 2)])
        print(*str(deserialize(consumer.poll(60).value(), context(topic))).split())
else:
    order = {"id": ID, "customer": {"city": "Oslo"}, "note": "evolved"} if is_evolved else {"id": 1, "customer": {"city": "Köln"}}
    at = datetime.datetime(2026, 1, 2, 3, 4, 5, 678901, datetime.timezone.utc)
    producer = Producer({"bootstrap.servers": broker})
    for topic, serialize, value in [
        ("avro", AvroSerializer(registry, avro_schema()), {**order, "at": at, "total": decimal.Decimal("12345678901234567890.10")}),
        ("protobuf", ProtobufSerializer(Order, registry), Order(**order, at=at)),
        ("json", JSONSerializer(json_schema(), registry), order),
    ]:
        producer.produce(topic, serialize(value, context(topic)))
    assert producer.flush(60) == 0
