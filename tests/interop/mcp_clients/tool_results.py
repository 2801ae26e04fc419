"""Reads the content blocks of an MCP tool result."""


def text_of(result):
    return "\n".join(block["text"] for block in result["content"] if block["type"] == "text")


def images_of(result):
    return [block["data"] for block in result["content"] if block["type"] == "image"]
