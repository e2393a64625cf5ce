# Settings for openapi-python-client; see docs/reference/api.md.
package_name_override: quartermaster_api
# The generator has no support for these types, so let it treat licenses and archives as files.
content_type_overrides:
  text/plain: application/octet-stream
  application/x-tar: application/octet-stream
# Formatting the generated code is optional.
post_hooks: []
