"""Runs an agent against a real inference server: python3 -m tests.interop.models.llama PROGRAM

The model is too small to code, so this checks only the wire format: streaming, usage, a continued conversation and the
error for a full context window. It downloads 270 MB into target/llama, or into LLAMA_DIRECTORY. `scripts/test --suite llama`
installs llama.cpp and the Python packages that it needs.
"""

import contextlib
import json
import os
import sys
from pathlib import Path

import gguf
import numpy as np
from huggingface_hub import snapshot_download

from tests.harness.testbed import ROOT, Process, reserve_port, responds

from .agent_node import configured_node, http

REPOSITORY = "HuggingFaceTB/SmolLM2-135M-Instruct"
DIRECTORY = Path(os.environ.get("LLAMA_DIRECTORY", ROOT / "target/llama"))
MODELS = ["chat/smol", "anthropic/smol", "openai/smol"]


def tensors(path):
    """Reads bfloat16 weights from a safetensors file."""
    data = np.memmap(path, mode="r")
    start = 8 + int.from_bytes(data[:8], "little")
    header = json.loads(bytes(data[8:start]))
    header.pop("__metadata__", None)
    for name, entry in header.items():
        assert entry["dtype"] == "BF16", entry
        first, end = entry["data_offsets"]
        bits = np.array(data[start + first : start + end]).view(np.uint16).astype(np.uint32) << 16
        yield name, bits.view(np.float32).reshape(entry["shape"])


def convert(source, target):
    """Writes the model as GGUF. The converter of llama.cpp would need PyTorch."""
    config, tokenizer, chat = (json.loads((source / f"{it}.json").read_text()) for it in ("config", "tokenizer", "tokenizer_config"))
    writer = gguf.GGUFWriter(target, "llama")
    writer.add_block_count(config["num_hidden_layers"])
    writer.add_context_length(config["max_position_embeddings"])
    writer.add_embedding_length(config["hidden_size"])
    writer.add_feed_forward_length(config["intermediate_size"])
    writer.add_head_count(config["num_attention_heads"])
    writer.add_head_count_kv(config["num_key_value_heads"])
    writer.add_layer_norm_rms_eps(config["rms_norm_eps"])
    writer.add_rope_freq_base(config["rope_theta"])
    vocabulary = sorted(tokenizer["model"]["vocab"], key=tokenizer["model"]["vocab"].get)
    special = {token["content"] for token in tokenizer["added_tokens"]}
    writer.add_tokenizer_model("gpt2")
    writer.add_tokenizer_pre("smollm")
    writer.add_token_list(vocabulary)
    writer.add_token_types([gguf.TokenType.CONTROL if it in special else gguf.TokenType.NORMAL for it in vocabulary])
    writer.add_token_merges([it if isinstance(it, str) else " ".join(it) for it in tokenizer["model"]["merges"]])
    writer.add_bos_token_id(config["bos_token_id"])
    writer.add_eos_token_id(config["eos_token_id"])
    writer.add_chat_template(chat["chat_template"])
    names = gguf.get_tensor_name_map(gguf.MODEL_ARCH.LLAMA, config["num_hidden_layers"])
    head_size = config["hidden_size"] // config["num_attention_heads"]
    for name, weights in tensors(source / "model.safetensors"):
        if name.endswith(("q_proj.weight", "k_proj.weight")):
            # The source rotates row i of a head with row i + head_size / 2, and llama.cpp rotates adjacent rows.
            rows = np.arange(len(weights)).reshape(-1, 2, head_size // 2).transpose(0, 2, 1).ravel()
            weights = weights[rows]
        writer.add_tensor(names.get_name(name, try_suffixes=(".weight",)), weights.astype(np.float16) if weights.ndim == 2 else weights)
    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.write_tensors_to_file()
    writer.close()


@contextlib.contextmanager
def llama_server(model):
    port = reserve_port()
    flags = ["--port", str(port), "--threads", "1", "--parallel", "1", "--ctx-size", "4096", "--temp", "0"]
    with Process("llama-server", "--model", model.resolve(), *flags) as server:
        server.wait_until("the model to load", lambda: responds(port, "/health"))
        yield f"http://127.0.0.1:{port}"


def finished(url, agent):
    while agent["status"] == "running":
        agent = http(f"{url}/api/agents/{agent['agent_id']}?wait=60")
    return agent


def check(url, model):
    agent = finished(url, http(f"{url}/api/agents", {"prompt": "What is the capital of France?", "model": model, "budget": {"turns": 1}}))
    path = f"{url}/api/agents/{agent['agent_id']}"
    agent = finished(url, http(f"{path}/messages", {"text": "And of Italy?"}))
    assert agent["turns"] == 2, agent
    first, second = turns = [it for it in http(f"{path}/log")["events"] if it["type"] == "turn"]
    for turn in turns:
        print(f"{model}: {turn['text']!r} {turn['usage']}", flush=True)
    assert first["text"] and second["text"] and first["usage"]["output_tokens"] > 0
    assert second["usage"]["cache_read_tokens"] > 0, "the second request does not extend the first"


def main():
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    program, model = os.path.abspath(sys.argv[1]), DIRECTORY / "model.gguf"
    if not model.exists():
        files = ["config.json", "tokenizer.json", "tokenizer_config.json", "model.safetensors"]
        convert(Path(snapshot_download(REPOSITORY, allow_patterns=files, local_dir=DIRECTORY / "source")), DIRECTORY / "partial.gguf")
        (DIRECTORY / "partial.gguf").rename(model)
    config = "".join(f'[models.options."{name}"]\noutput-tokens = 16\nthinking = false\n' for name in MODELS)
    with llama_server(model) as llama:
        variables = {"OPENAI_BASE_URL": f"{llama}/v1", "OPENAI_API_KEY": "none", "ANTHROPIC_BASE_URL": llama, "ANTHROPIC_API_KEY": "none"}
        with configured_node(program, variables, config) as node:
            url = node.url
            for name in MODELS:
                check(url, name)
            agent = finished(url, http(f"{url}/api/agents", {"prompt": "one two three " * 2000, "model": MODELS[0]}))
            assert "context window" in agent["error"], agent
    print("ok")


if __name__ == "__main__":
    main()
