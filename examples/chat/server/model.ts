import { anthropic } from "@ai-sdk/anthropic";
import { openai } from "@ai-sdk/openai";
import { scriptedModel } from "./scripted-model.ts";

function chooseModel({ ANTHROPIC_API_KEY, OPENAI_API_KEY, CHAT_MODEL }: NodeJS.ProcessEnv) {
  if (ANTHROPIC_API_KEY) return anthropic(CHAT_MODEL || "claude-sonnet-5-6");
  if (OPENAI_API_KEY) return openai(CHAT_MODEL || "gpt-6.2-sol");
  return scriptedModel;
}

export const model = chooseModel(process.env);
