#ifndef COPENAPI_H
#define COPENAPI_H

/// The text of openapi.json, terminated by a zero byte.
const char *_Nonnull gyre_openapi_description(void);

#endif
