"""Connection options and retries for stores, and the HTTP requests that are sent without obstore.

Those go to identity services, and to stores for operations that obstore does not support. Nothing here is
specific to one provider. Start with `request`.
"""
