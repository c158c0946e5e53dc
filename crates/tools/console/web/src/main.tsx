import "./styles/tokens.css";
import "./styles/base.css";
import "./styles/components.css";
import "./styles/table.css";
import { render } from "preact";
import { Shell } from "./shell/shell";
import { followLinks, linkBelowBase, restoreTheme } from "./ui";

restoreTheme();
linkBelowBase();
followLinks();
const app = document.getElementById("app");
if (app) render(<Shell />, app);
