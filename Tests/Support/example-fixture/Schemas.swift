import AloftMCP

// Tools with schemas that no Swift type has.

/// What the suite expects to find again, word for word.
private let schema = """
  {
    "$schema": "https://json-schema.org/draft/2020-12/schema",
    "properties": {
      "name": {
        "type": "string"
      },
      "address": {
        "$ref": "#/$defs/address"
      },
      "contactMethod": {
        "type": "string",
        "enum": [
          "phone",
          "email"
        ]
      },
      "phone": {
        "type": "string"
      },
      "email": {
        "type": "string"
      }
    },
    "type": "object",
    "$defs": {
      "address": {
        "$anchor": "addressDef",
        "type": "object",
        "properties": {
          "street": {
            "type": "string"
          },
          "city": {
            "type": "string"
          }
        }
      }
    },
    "allOf": [
      {
        "anyOf": [
          {
            "required": [
              "phone"
            ]
          },
          {
            "required": [
              "email"
            ]
          }
        ]
      }
    ],
    "if": {
      "properties": {
        "contactMethod": {
          "const": "phone"
        }
      },
      "required": [
        "contactMethod"
      ]
    },
    "then": {
      "required": [
        "phone"
      ]
    },
    "else": {
      "required": [
        "email"
      ]
    },
    "additionalProperties": false
  }
  """

func addSchemas(to server: ToolServer) throws {
  let schema = try JSONText(parsing: schema)
  try server.addTool(
    "json_schema_2020_12_tool", "Tests JSON Schema 2020-12 keyword preservation in tools/list",
    schema: .text(schema)
  ) { given, _ in
    ToolResult([.text("JSON Schema 2020-12 tool called with: \(given.text)")])
  }

  let region: JSON = [
    "type": "string", "description": "Mirrored into the Mcp-Param-Region header",
    "default": "<none>", "x-mcp-header": "Region",
  ]
  try server.addTool(
    "test_x_mcp_header", "Tests SEP-2243 Mcp-Param-* server-side validation",
    schema: ["type": "object", "properties": ["region": region]]
  ) { given, _ in
    ToolResult([.text("region: \(given["region"]?.string ?? "<none>")")])
  }
}
