/* import_gateway.c - a small client of etcd's JSON gateway. */
#include "import.h"

#include <holdfast/base64.h>

#include <curl/curl.h>
#include <inttypes.h>
#include <stdlib.h>

enum { CONNECT_TIMEOUT_S = 10, TIMEOUT_S = 120 };

static CURL *open_handle(const struct gateway *gateway)
{
    CURL *curl = curl_easy_init();
    require_memory(curl != NULL);
    curl_easy_setopt(curl, CURLOPT_PROXY, "");
    curl_easy_setopt(curl, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT, (long)CONNECT_TIMEOUT_S);
    curl_easy_setopt(curl, CURLOPT_TIMEOUT, (long)TIMEOUT_S);
    curl_easy_setopt(curl, CURLOPT_SSLCERT, gateway->cert);
    curl_easy_setopt(curl, CURLOPT_SSLKEY, gateway->key);
    if (gateway->cacert != NULL) {
        curl_easy_setopt(curl, CURLOPT_CAINFO, gateway->cacert);
        curl_easy_setopt(curl, CURLOPT_CAPATH, NULL);
    }
    return curl;
}

static bool exchange(struct gateway *gateway, const char *path, struct slice body, FILE *out)
{
    char url[HOLDFAST_URL_MAX + 64], error[CURL_ERROR_SIZE] = "";
    CURL *curl = gateway->curl = gateway->curl != NULL ? gateway->curl : open_handle(gateway);
    struct curl_slist *headers = curl_slist_append(NULL, "Content-Type: application/json");
    headers = curl_slist_append(headers, "Expect:");
    if (gateway->authorization != NULL)
        headers = curl_slist_append(headers, gateway->authorization);
    snprintf(url, sizeof url, "%s/v3/%s", gateway->url, path);
    curl_easy_setopt(curl, CURLOPT_URL, url);
    curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers);
    curl_easy_setopt(curl, CURLOPT_POSTFIELDSIZE, (long)body.size);
    curl_easy_setopt(curl, CURLOPT_POSTFIELDS, body.data);
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, out);
    curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, error);
    CURLcode code = curl_easy_perform(curl);
    curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, NULL);
    curl_slist_free_all(headers);
    gateway->status = 0;
    if (code != CURLE_OK)
        return reject(gateway->error, "%s", error[0] != '\0' ? error : curl_easy_strerror(code));
    curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &gateway->status);
    return true;
}

static cJSON *parse(struct gateway *gateway, const char *text)
{
    cJSON *response = cJSON_Parse(text);
    const char *message = cJSON_GetStringValue(cJSON_GetObjectItem(response, "error"));
    if (gateway->status == 200 && cJSON_HasObjectItem(response, "header"))
        return response;
    if (message != NULL)
        reject(gateway->error, "%.300s", message);
    else if (gateway->status == 404)
        reject(gateway->error, "it has no JSON gateway; use the client port, usually 2379, of etcd "
                             "3.4 or later with --enable-grpc-gateway");
    else
        reject(gateway->error, "unexpected response with status %ld: %.300s", gateway->status,
               text);
    cJSON_Delete(response);
    return NULL;
}

cJSON *gateway_post(struct gateway *gateway, const char *path, struct slice body)
{
    char *text = NULL;
    size_t size = 0;
    FILE *out = open_memstream(&text, &size);
    bool answered = out != NULL && exchange(gateway, path, body, out);
    require_memory(out != NULL && fclose(out) == 0);
    cJSON *response = answered ? parse(gateway, text) : NULL;
    free(text);
    return response;
}

void gateway_authorize(struct gateway *gateway, const char *scheme, const char *token)
{
    require_memory(asprintf(&gateway->authorization, "Authorization: %s%s", scheme, token) >= 0);
}

void gateway_close(struct gateway *gateway)
{
    curl_easy_cleanup(gateway->curl);
    free(gateway->authorization);
}

/* ---- message fields */

void gateway_write_bytes(struct json *out, const char *name, struct slice bytes)
{
    char *text = memory_new(BASE64_ENCODED_SIZE(bytes.size) + 1);
    json_string(out, name, slice_of(text, base64_encode(BASE64_STANDARD, bytes, text)));
    free(text);
}

void gateway_write_number(struct json *out, const char *name, int64_t number)
{
    char digits[24];
    snprintf(digits, sizeof digits, "%" PRId64, number);
    json_text(out, name, digits);
}

static const char *text_of(const cJSON *object, const char *name)
{
    const char *text = cJSON_GetStringValue(cJSON_GetObjectItem(object, name));
    return text != NULL ? text : "";
}

int64_t gateway_number(const cJSON *object, const char *name)
{
    return strtoll(text_of(object, name), NULL, 10);
}

struct blob *gateway_bytes(const cJSON *object, const char *name)
{
    struct slice text = slice_text(text_of(object, name));
    struct blob *bytes = blob_new(BASE64_DECODED_MAX(text.size));
    if (base64_decode(BASE64_STANDARD, text, bytes->data, &bytes->size))
        return bytes;
    blob_unref(bytes);
    return NULL;
}
