/**
 * The `.proto` files that registries know without a reference, apart from those in `protobufjs`.
 * Confluent's serializers send no reference for them.
 *
 * @module
 */

/** Declares a message whose fields are numbered from 1. */
function message(name: string, fields: string): string {
  const numbered = fields.split(", ").map((field, at) => `${field} = ${at + 1};`);
  return `message ${name} { ${numbered.join(" ")} }`;
}

/** Declares an enum whose values are numbered from 0. */
function enumeration(name: string, values: string): string {
  return `enum ${name} { ${values.split(" ").map((value, at) => `${value} = ${at};`).join(" ")} }`;
}

const DATE = "int32 year, int32 month, int32 day";
const TIME = "int32 hours, int32 minutes, int32 seconds, int32 nanos";

/** The declarations by path. */
const FILES: Readonly<Record<string, string>> = {
  "confluent/type/decimal.proto": message("Decimal", "bytes value, uint32 precision, int32 scale"),
  // Protovalidate's options refer to this enum. Its values are shown as numbers.
  "google/protobuf/descriptor.proto": "message FieldDescriptorProto { enum Type { UNKNOWN = 0; } }",
  "google/protobuf/api.proto": 'import "google/protobuf/type.proto";' + message(
    "Api",
    "string name, repeated Method methods, repeated Option options, string version, " +
      "SourceContext source_context, repeated Mixin mixins, Syntax syntax, string edition",
  ) + message(
    "Method",
    "string name, string request_type_url, bool request_streaming, string response_type_url, " +
      "bool response_streaming, repeated Option options, Syntax syntax, string edition",
  ) + message("Mixin", "string name, string root"),
  "google/protobuf/source_context.proto": message("SourceContext", "string file_name"),
  // The enums of a field are shown as numbers.
  "google/protobuf/type.proto":
    'import "google/protobuf/any.proto"; import "google/protobuf/source_context.proto";' + message(
      "Type",
      "string name, repeated Field fields, repeated string oneofs, repeated Option options, " +
        "SourceContext source_context, Syntax syntax, string edition",
    ) + message(
      "Field",
      "int32 kind, int32 cardinality, int32 number, string name, bytes unused, string type_url, " +
        "int32 oneof_index, bool packed, repeated Option options, string json_name, string default_value",
    ) + message(
      "Enum",
      "string name, repeated EnumValue enumvalue, repeated Option options, " +
        "SourceContext source_context, Syntax syntax, string edition",
    ) + message("EnumValue", "string name, int32 number, repeated Option options") +
    message("Option", "string name, Any value") +
    enumeration("Syntax", "SYNTAX_PROTO2 SYNTAX_PROTO3 SYNTAX_EDITIONS"),
  "google/type/calendar_period.proto": enumeration(
    "CalendarPeriod",
    "CALENDAR_PERIOD_UNSPECIFIED DAY WEEK FORTNIGHT MONTH QUARTER HALF YEAR",
  ),
  "google/type/color.proto": 'import "google/protobuf/wrappers.proto";' +
    message("Color", "float red, float green, float blue, google.protobuf.FloatValue alpha"),
  "google/type/date.proto": message("Date", DATE),
  "google/type/datetime.proto": 'import "google/protobuf/duration.proto";' +
    message(
      "DateTime",
      `${DATE}, ${TIME}, google.protobuf.Duration utc_offset, TimeZone time_zone`,
    ) + message("TimeZone", "string id, string version"),
  "google/type/dayofweek.proto": enumeration(
    "DayOfWeek",
    "DAY_OF_WEEK_UNSPECIFIED MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY SATURDAY SUNDAY",
  ),
  "google/type/decimal.proto": message("Decimal", "string value"),
  "google/type/expr.proto": message(
    "Expr",
    "string expression, string title, string description, string location",
  ),
  "google/type/fraction.proto": message("Fraction", "int64 numerator, int64 denominator"),
  "google/type/interval.proto": 'import "google/protobuf/timestamp.proto";' +
    message("Interval", "google.protobuf.Timestamp start_time, google.protobuf.Timestamp end_time"),
  "google/type/latlng.proto": message("LatLng", "double latitude, double longitude"),
  "google/type/localized_text.proto": message("LocalizedText", "string text, string language_code"),
  "google/type/money.proto": message("Money", "string currency_code, int64 units, int32 nanos"),
  "google/type/month.proto": enumeration(
    "Month",
    "MONTH_UNSPECIFIED JANUARY FEBRUARY MARCH APRIL MAY JUNE JULY AUGUST SEPTEMBER OCTOBER NOVEMBER DECEMBER",
  ),
  "google/type/phone_number.proto": `message PhoneNumber {
    message ShortCode { string region_code = 1; string number = 2; }
    oneof kind { string e164_number = 1; ShortCode short_code = 2; }
    string extension = 3;
  }`,
  "google/type/postal_address.proto": message(
    "PostalAddress",
    "int32 revision, string region_code, string language_code, string postal_code, string sorting_code, " +
      "string administrative_area, string locality, string sublocality, repeated string address_lines, " +
      "repeated string recipients, string organization",
  ),
  "google/type/quaternion.proto": message("Quaternion", "double x, double y, double z, double w"),
  "google/type/timeofday.proto": message("TimeOfDay", TIME),
};

/**
 * An unknown import is empty, because most define only options. A missing type is an error when it
 * is resolved.
 */
export function builtInImport(path: string): string {
  if (!Object.hasOwn(FILES, path)) return "";
  return `syntax = "proto3"; package ${path.split("/", 2).join(".")}; ${FILES[path]}`;
}
