openapi: 3.0.3
info:
  title: Aloft sessions
  version: "1"
  description: >-
    The routes of `aloft-node run --session-http-listen`. Any node answers for any session.
    docs/guides/SESSIONS-HTTP.md explains tokens, retries and limits.
    A path that isn't listed here gets 400, so 404 always means that a session is absent.
servers:
  - url: http://127.0.0.1:7180
security:
  - token: []
paths:
  /v1/sessions:
    post:
      operationId: create
      summary: Creates a session with a new ID.
      parameters:
        - {$ref: "#/components/parameters/IdleTimeout"}
        - {$ref: "#/components/parameters/Lifetime"}
        - {$ref: "#/components/parameters/Durability"}
        - {$ref: "#/components/parameters/StateMax"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
        - {$ref: "#/components/parameters/Principal"}
        - {$ref: "#/components/parameters/Timeout"}
      requestBody: {$ref: "#/components/requestBodies/State"}
      responses:
        "201":
          description: The session was created. The body is its ID.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
            Location: {required: true, schema: {type: string}}
          content: {text/plain: {schema: {type: string, pattern: "^[A-Za-z0-9_-]{32}$"}}}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/NotCovered"}
        "409": {$ref: "#/components/responses/Exists"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "422": {$ref: "#/components/responses/Impossible"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Uncertain"}
        "507": {$ref: "#/components/responses/Full"}
  /v1/sessions/{id}:
    parameters:
      - {$ref: "#/components/parameters/ID"}
    get:
      operationId: read
      summary: Reads the state, and restarts the idle timeout unless it peeks.
      parameters:
        - {$ref: "#/components/parameters/Peek"}
        - {$ref: "#/components/parameters/IfMatch"}
        - {$ref: "#/components/parameters/Principal"}
        - {$ref: "#/components/parameters/Timeout"}
      responses:
        "200": {$ref: "#/components/responses/State"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/NotCovered"}
        "404": {$ref: "#/components/responses/NotFound"}
        "412": {$ref: "#/components/responses/OtherVersion"}
        "503": {$ref: "#/components/responses/Unavailable"}
    put:
      operationId: replace
      summary: Replaces the state of a session that exists.
      parameters:
        - {$ref: "#/components/parameters/IfMatch"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
        - {$ref: "#/components/parameters/Principal"}
        - {$ref: "#/components/parameters/Timeout"}
      requestBody: {$ref: "#/components/requestBodies/State"}
      responses:
        "204": {$ref: "#/components/responses/Changed"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/NotCovered"}
        "404": {$ref: "#/components/responses/NotFound"}
        "412": {$ref: "#/components/responses/OtherVersion"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "422": {$ref: "#/components/responses/Impossible"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Uncertain"}
        "507": {$ref: "#/components/responses/Full"}
    delete:
      operationId: delete
      summary: Ends the session.
      parameters:
        - {$ref: "#/components/parameters/IfMatch"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
        - {$ref: "#/components/parameters/Principal"}
        - {$ref: "#/components/parameters/Timeout"}
      responses:
        "204": {$ref: "#/components/responses/Deleted"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/NotCovered"}
        "404": {$ref: "#/components/responses/NotFound"}
        "412": {$ref: "#/components/responses/OtherVersion"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Uncertain"}
  /v1/sessions/{id}/idle-timeout:
    parameters:
      - {$ref: "#/components/parameters/ID"}
    put:
      operationId: setIdleTimeout
      summary: Sets the idle timeout, and restarts it.
      parameters:
        - {$ref: "#/components/parameters/IdleSeconds"}
        - {$ref: "#/components/parameters/IfMatch"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
        - {$ref: "#/components/parameters/Principal"}
        - {$ref: "#/components/parameters/Timeout"}
      responses:
        "204": {$ref: "#/components/responses/Changed"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/NotCovered"}
        "404": {$ref: "#/components/responses/NotFound"}
        "412": {$ref: "#/components/responses/OtherVersion"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Uncertain"}
  /v1/sessions/{id}/lifetime:
    parameters:
      - {$ref: "#/components/parameters/ID"}
    put:
      operationId: setLifetime
      summary: Makes the session end after this time from now.
      parameters:
        - {$ref: "#/components/parameters/LifetimeSeconds"}
        - {$ref: "#/components/parameters/IfMatch"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
        - {$ref: "#/components/parameters/Principal"}
        - {$ref: "#/components/parameters/Timeout"}
      responses:
        "204": {$ref: "#/components/responses/Changed"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/NotCovered"}
        "404": {$ref: "#/components/responses/NotFound"}
        "412": {$ref: "#/components/responses/OtherVersion"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Uncertain"}
  /v1/names/{name}:
    parameters:
      - {$ref: "#/components/parameters/Name"}
    post:
      operationId: createNamed
      summary: Creates a session with this name.
      parameters:
        - {$ref: "#/components/parameters/IdleTimeout"}
        - {$ref: "#/components/parameters/Lifetime"}
        - {$ref: "#/components/parameters/Durability"}
        - {$ref: "#/components/parameters/StateMax"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
        - {$ref: "#/components/parameters/Principal"}
        - {$ref: "#/components/parameters/Timeout"}
      requestBody: {$ref: "#/components/requestBodies/State"}
      responses:
        "201":
          description: The session was created. The body is its ID.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
            Location: {required: true, schema: {type: string}}
          content: {text/plain: {schema: {type: string, pattern: "^[A-Za-z0-9_-]{32}$"}}}
          links:
            read: {operationId: readNamed, parameters: {name: "$request.path.name"}}
            replace: {operationId: replaceNamed, parameters: {name: "$request.path.name"}}
            setIdleTimeout: {operationId: setIdleTimeoutNamed, parameters: {name: "$request.path.name"}}
            setLifetime: {operationId: setLifetimeNamed, parameters: {name: "$request.path.name"}}
            delete: {operationId: deleteNamed, parameters: {name: "$request.path.name"}}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/NotCovered"}
        "409": {$ref: "#/components/responses/Exists"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/NameTooLong"}
        "422": {$ref: "#/components/responses/Impossible"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Uncertain"}
        "507": {$ref: "#/components/responses/Full"}
    get:
      operationId: readNamed
      summary: Reads the state, and restarts the idle timeout unless it peeks.
      parameters:
        - {$ref: "#/components/parameters/Peek"}
        - {$ref: "#/components/parameters/IfMatch"}
        - {$ref: "#/components/parameters/Principal"}
        - {$ref: "#/components/parameters/Timeout"}
      responses:
        "200": {$ref: "#/components/responses/State"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/NotCovered"}
        "404": {$ref: "#/components/responses/NotFound"}
        "412": {$ref: "#/components/responses/OtherVersion"}
        "414": {$ref: "#/components/responses/NameTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
    put:
      operationId: replaceNamed
      summary: Replaces the state of a session that exists.
      parameters:
        - {$ref: "#/components/parameters/IfMatch"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
        - {$ref: "#/components/parameters/Principal"}
        - {$ref: "#/components/parameters/Timeout"}
      requestBody: {$ref: "#/components/requestBodies/State"}
      responses:
        "204": {$ref: "#/components/responses/Changed"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/NotCovered"}
        "404": {$ref: "#/components/responses/NotFound"}
        "412": {$ref: "#/components/responses/OtherVersion"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/NameTooLong"}
        "422": {$ref: "#/components/responses/Impossible"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Uncertain"}
        "507": {$ref: "#/components/responses/Full"}
    delete:
      operationId: deleteNamed
      summary: Ends the session.
      parameters:
        - {$ref: "#/components/parameters/IfMatch"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
        - {$ref: "#/components/parameters/Principal"}
        - {$ref: "#/components/parameters/Timeout"}
      responses:
        "204": {$ref: "#/components/responses/Deleted"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/NotCovered"}
        "404": {$ref: "#/components/responses/NotFound"}
        "412": {$ref: "#/components/responses/OtherVersion"}
        "414": {$ref: "#/components/responses/NameTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Uncertain"}
  /v1/names/{name}/idle-timeout:
    parameters:
      - {$ref: "#/components/parameters/Name"}
    put:
      operationId: setIdleTimeoutNamed
      summary: Sets the idle timeout, and restarts it.
      parameters:
        - {$ref: "#/components/parameters/IdleSeconds"}
        - {$ref: "#/components/parameters/IfMatch"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
        - {$ref: "#/components/parameters/Principal"}
        - {$ref: "#/components/parameters/Timeout"}
      responses:
        "204": {$ref: "#/components/responses/Changed"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/NotCovered"}
        "404": {$ref: "#/components/responses/NotFound"}
        "412": {$ref: "#/components/responses/OtherVersion"}
        "414": {$ref: "#/components/responses/NameTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Uncertain"}
  /v1/names/{name}/lifetime:
    parameters:
      - {$ref: "#/components/parameters/Name"}
    put:
      operationId: setLifetimeNamed
      summary: Makes the session end after this time from now.
      parameters:
        - {$ref: "#/components/parameters/LifetimeSeconds"}
        - {$ref: "#/components/parameters/IfMatch"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
        - {$ref: "#/components/parameters/Principal"}
        - {$ref: "#/components/parameters/Timeout"}
      responses:
        "204": {$ref: "#/components/responses/Changed"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/NotCovered"}
        "404": {$ref: "#/components/responses/NotFound"}
        "412": {$ref: "#/components/responses/OtherVersion"}
        "414": {$ref: "#/components/responses/NameTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Uncertain"}
components:
  securitySchemes:
    token:
      type: http
      scheme: bearer
      description: What `aloft-node token` prints.
  parameters:
    ID:
      name: id
      in: path
      required: true
      description: The session's ID, which has 32 characters. Any other text gets 404.
      schema: {type: string, minLength: 1}
    Name:
      name: name
      in: path
      required: true
      description: The session's name, of up to 255 bytes in UTF-8. A longer one gets 414.
      schema: {type: string, minLength: 1}
    Principal:
      name: principal
      in: query
      description: The principal for which the request acts. A token for a prefix requires it.
      schema: {type: string}
    Timeout:
      name: timeout-ms
      in: query
      description: The milliseconds that the node may take.
      schema: {type: integer, minimum: 1, maximum: 60000, default: 10000}
    IdleTimeout:
      name: idle-timeout
      in: query
      description: The session ends when it hasn't been used for so many seconds. 0 means never.
      schema: {type: integer, minimum: 0, maximum: 4233600, default: 0}
    Lifetime:
      name: lifetime
      in: query
      description: The session ends so many seconds after its creation. 0 means never.
      schema: {type: integer, minimum: 0, maximum: 3153600000, default: 0}
    Durability:
      name: durability
      in: query
      description: A replicated session needs three voting nodes, or a replicated database.
      schema: {type: string, enum: [replicated, durable], default: replicated}
    StateMax:
      name: state-max
      in: query
      description: The maximum size of the session's state, in bytes.
      schema: {type: integer, minimum: 1, maximum: 1048576, default: 65536}
    Peek:
      name: peek
      in: query
      description: Leaves the idle timeout running, and returns Aloft-Lifetime.
      schema: {type: boolean, default: false}
    IdleSeconds:
      name: seconds
      in: query
      required: true
      description: The new idle timeout. 0 removes it.
      schema: {type: integer, minimum: 0, maximum: 4233600}
    LifetimeSeconds:
      name: seconds
      in: query
      required: true
      description: The new lifetime. 0 removes it.
      schema: {type: integer, minimum: 0, maximum: 3153600000}
    IfMatch:
      name: If-Match
      in: header
      description: The ETag that the session must have, or an asterisk for any. Any other value gets 412.
      schema: {type: string}
    IdempotencyKey:
      name: Idempotency-Key
      in: header
      description: >-
        A new random value for each write, and the same one for its retries. A key is valid for at least two minutes
        after its write. That of a POST stays valid when its session is deleted, and needs format version 9.
      schema: {type: string, minLength: 16, maxLength: 255, pattern: '^[!-~]+$'}
  requestBodies:
    State:
      description: The session's state, which may be empty. The node ignores its content type.
      content: {application/octet-stream: {schema: {type: string, format: binary}}}
  headers:
    ETag:
      description: The session's version.
      required: true
      schema: {type: string, pattern: '^"[0-9]+"$'}
  responses:
    State:
      description: The body is the session's state.
      headers:
        ETag: {$ref: "#/components/headers/ETag"}
        Aloft-Lifetime:
          description: For a peek at a session with a lifetime, the seconds that are left, rounded up.
          schema: {type: integer, minimum: 1}
      content: {application/octet-stream: {schema: {type: string, format: binary}}}
    Changed:
      description: The write was done.
      headers:
        ETag: {$ref: "#/components/headers/ETag"}
    Deleted:
      description: The session has ended.
    Invalid:
      description: The request is invalid. That includes unknown paths, and unknown and repeated query parameters.
      content: {text/plain: {schema: {type: string}}}
    Unauthorized:
      description: The token is missing, invalid or expired.
      headers:
        WWW-Authenticate: {required: true, schema: {type: string}}
      content: {text/plain: {schema: {type: string}}}
    NotCovered:
      description: The token doesn't cover the principal.
      content: {text/plain: {schema: {type: string}}}
    NotFound:
      description: There is no such session, it has ended, or it is another principal's. An unknown path gets 400 instead.
      content: {text/plain: {schema: {type: string}}}
    Exists:
      description: The name is taken, or this request has created its session too long ago to be retried.
      content: {text/plain: {schema: {type: string}}}
    OtherVersion:
      description: The session has another version than If-Match.
      content: {text/plain: {schema: {type: string}}}
    TooLarge:
      description: The state exceeds the session's state-max.
      content: {text/plain: {schema: {type: string}}}
    NameTooLong:
      description: The name has more than 255 bytes.
      content: {text/plain: {schema: {type: string}}}
    Impossible:
      description: An earlier write had this key and another state, or the cluster can't give the durability.
      content: {text/plain: {schema: {type: string}}}
    Unavailable:
      description: This attempt had no effect. Retry later, or at another node.
      headers:
        Retry-After: {required: true, schema: {type: integer}}
      content: {text/plain: {schema: {type: string}}}
    Uncertain:
      description: The write may have been done, or may still be done. Retry with the same key.
      content: {text/plain: {schema: {type: string}}}
    Full:
      description: The principal or the cluster has its maximum of sessions or bytes.
      content: {text/plain: {schema: {type: string}}}
