import COpenAPI
import HTTPTypes

/// `GET /openapi.json`: the description of all routes, from `Sources/COpenAPI/openapi.json`.
///
/// `Tests/integration/api/test_openapi.py` fails if that file lacks a path or a method that the listener serves.
enum OpenAPIDescription {
    static let answer: Answer = {
        var answer = Answer(.ok, "application/json", String(cString: gyre_openapi_description()))
        answer.fields[.cacheControl] = "no-cache"
        return answer
    }()
}
