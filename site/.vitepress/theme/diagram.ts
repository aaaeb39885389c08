/** Draws a Mermaid diagram in the browser. Only pages with a diagram load the library. */
import libraryUrl from "@mermaid-js/tiny/dist/mermaid.tiny.js?url";
import { useData } from "vitepress";
import { defineComponent, h, onMounted, ref, watch } from "vue";

/** The library's script defines this global. */
declare const mermaid: {
  initialize(config: object): void;
  render(id: string, source: string): Promise<{ svg: string }>;
};

let library: Promise<unknown> | undefined;
const loadLibrary = (): Promise<unknown> =>
  (library ??= new Promise((resolve, reject) => {
    const script = Object.assign(document.createElement("script"), { src: libraryUrl });
    script.addEventListener("load", resolve);
    script.addEventListener("error", () => reject(new Error(`cannot load ${libraryUrl}`)));
    document.head.append(script);
  }));

let drawn = 0;

export const MermaidDiagram = defineComponent(
  (props: { source: string }) => {
    const { isDark } = useData();
    const svg = ref<string>();
    const draw = async () => {
      // Mermaid measures the labels, which requires their font.
      await Promise.all([loadLibrary(), document.fonts.ready]);
      mermaid.initialize({
        startOnLoad: false,
        suppressErrorRendering: true,
        theme: isDark.value ? "dark" : "neutral",
        // The dark theme has gray labels on gray.
        themeVariables: isDark.value
          ? { noteTextColor: "#fff", edgeLabelBackground: "#1b1b1f", clusterBkg: "#26262c" }
          : {},
        look: "classic",
        fontFamily: getComputedStyle(document.body).fontFamily,
        // The defaults make a diagram so wide that its text is too small on a phone.
        sequence: { width: 100, actorMargin: 20, diagramMarginX: 8, mirrorActors: false },
        flowchart: { wrappingWidth: 240, rankSpacing: 30, padding: 8 },
      });
      svg.value = (await mermaid.render(`diagram-${drawn++}`, decodeURIComponent(props.source))).svg;
    };
    onMounted(() => watch([isDark, () => props.source], draw, { immediate: true }));
    // The source is shown until the diagram is drawn, and stays if it cannot be drawn.
    return () =>
      svg.value === undefined
        ? h("pre", { class: "diagram" }, decodeURIComponent(props.source))
        : h("div", { class: "diagram", innerHTML: svg.value });
  },
  { props: ["source"] },
);
